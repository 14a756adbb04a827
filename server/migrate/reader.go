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
	readerName    = "slim-cp-import"
	readerTimeout = time.Minute
	// maxOutputBytes bounds the rows that the reader prints, maxErrorBytes its error.
	maxOutputBytes = 16 << 20
	maxErrorBytes  = 512
)

// findReader looks beside this executable, then in PATH.
func findReader() (string, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), readerName)); err == nil {
			return path, nil
		}
	}
	if path, err := exec.LookPath(readerName); err == nil {
		return path, nil
	}
	return "", errors.New(readerName + ` is missing: install it beside slim-cp or in PATH ("make build-import" builds it)`)
}

// runReader returns the rows of the copy in dir, as cmd/slim-cp-import describes them.
func runReader(ctx context.Context, dir string) ([]byte, error) {
	program, err := findReader()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()
	stdout, stderr := &boundedBuffer{limit: maxOutputBytes}, &boundedBuffer{limit: maxErrorBytes}
	command := exec.CommandContext(ctx, program, "--format=1")
	command.Dir, command.Stdout, command.Stderr, command.WaitDelay = dir, stdout, stderr, 5*time.Second
	command.Env = []string{} // ours may have keys and passwords
	switch err := command.Run(); {
	case stdout.full:
		return nil, fmt.Errorf("its topology and secrets exceed %d MiB", maxOutputBytes>>20)
	case ctx.Err() != nil:
		return nil, fmt.Errorf("%s did not finish in time", program)
	case err != nil:
		// Wrapped, the reader's exit code would become ours.
		return nil, fmt.Errorf("%s: %s: %q", program, err.Error(), strings.TrimSpace(string(stderr.data)))
	}
	return stdout.data, nil
}

// boundedBuffer fails when it is full. That closes the pipe, and so ends the reader.
type boundedBuffer struct {
	data  []byte
	limit int
	full  bool
}

func (b *boundedBuffer) Write(data []byte) (int, error) {
	n := min(len(data), b.limit-len(b.data))
	b.data = append(b.data, data[:n]...)
	if b.full = n < len(data); b.full {
		return n, errors.New("too much output")
	}
	return n, nil
}
