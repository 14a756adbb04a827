package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

const (
	readerProgram = "slim-cp-import"
	readerTimeout = time.Minute
	// maxOutputBytes limits the rows that slim-cp-import prints, and maxErrorBytes its error output.
	maxOutputBytes = 16 << 20
	maxErrorBytes  = 512
)

// findImportProgram returns the path of slim-cp-import. It searches beside this executable, then in PATH.
func findImportProgram() (string, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), readerProgram)); err == nil {
			return path, nil
		}
	}
	if path, err := exec.LookPath(readerProgram); err == nil {
		return path, nil
	}
	return "", errors.New(readerProgram + ` is missing: install it beside slim-cp or in PATH ("make build-import" builds it)`)
}

// runImportProgram runs slim-cp-import on the copy in dir, and returns the rows in the format that
// cmd/slim-cp-import describes.
func runImportProgram(ctx context.Context, dir string) ([]byte, error) {
	program, err := findImportProgram()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()
	stdout, stderr := &boundedBuffer{limit: maxOutputBytes}, &boundedBuffer{limit: maxErrorBytes}
	command := exec.CommandContext(ctx, program, "--format=1")
	command.Dir, command.Stdout, command.Stderr, command.WaitDelay = dir, stdout, stderr, 5*time.Second
	command.Env = []string{} // pass no environment, since this process's may contain keys and passwords
	switch err := command.Run(); {
	case stdout.overflowed:
		return nil, fmt.Errorf("its topology and secrets exceed %d MiB", maxOutputBytes>>20)
	case ctx.Err() != nil:
		return nil, fmt.Errorf("%s did not finish in time", program)
	case err != nil:
		// Do not wrap err, or the exit code of slim-cp-import would become this process's exit code.
		return nil, fmt.Errorf("%s: %s: %q", program, err.Error(), strings.TrimSpace(string(stderr.data)))
	}
	return stdout.data, nil
}

// boundedBuffer is a buffer whose Write fails when it is full. That closes the pipe, and so ends slim-cp-import.
type boundedBuffer struct {
	data       []byte
	limit      int
	overflowed bool
}

func (b *boundedBuffer) Write(data []byte) (int, error) {
	n := min(len(data), b.limit-len(b.data))
	b.data = append(b.data, data[:n]...)
	if b.overflowed = n < len(data); b.overflowed {
		return n, errors.New("too much output")
	}
	return n, nil
}
