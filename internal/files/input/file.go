package input

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
)

// Stdin is the path that stands for standard input.
const Stdin = "-"

// pipeTimeout limits the wait for a pipe to be closed, unless the context has a deadline.
const pipeTimeout = time.Minute

// foundPipeTimeout replaces pipeTimeout for a file that the user did not name. A pipe at such a path is
// most likely a mistake.
const foundPipeTimeout = 2 * time.Second

// Kind is a type of file, with its size limits. docs/bounds.md lists the limits.
type Kind struct {
	name        string
	maxBytes    int64
	maxEntries  int // YAML entries, which cost far more once parsed than as text
	maxProblems int // see MaxProblems
	// consume, if set, reads a file in place of readAll.
	consume func(io.Reader) error
}

// The kinds of files.
var (
	Configuration = Kind{name: "a configuration file", maxBytes: 16 << 20, maxEntries: 500_000, maxProblems: 1000}
	Reference     = Kind{name: "the file of a reference", maxBytes: 16 << 20}
	Settings      = Kind{name: "a client's settings", maxBytes: 1 << 20, maxEntries: 20_000, maxProblems: 100}
	Keys          = Kind{name: "a file of certificates or keys", maxBytes: 16 << 20}
	Secret        = Kind{name: "a secret", maxBytes: 64 << 10}
	Token         = Kind{name: "a token", maxBytes: 64 << 10}
	Snapshot      = Kind{name: "a snapshot", maxBytes: 4 << 30}
)

// pipeCache keeps the content of every pipe that was opened. A pipe can be read only once, but
// certificates are reread repeatedly, and a command may connect twice.
type pipeCache struct {
	stdin  io.Reader
	mu     sync.Mutex
	opened []*cachedPipe
}

// cachedPipe is a pipe that is being read, or has been read.
type cachedPipe struct {
	info     fs.FileInfo // nil for a standard input that is not a file
	kind     Kind
	openedAt time.Time
	done     chan struct{} // closed when content and err are set
	content  []byte
	err      error
}

var processPipes = &pipeCache{stdin: os.Stdin}

type pipeCacheKey struct{}

// WithStdin returns a context in which "-" stands for a reader.
func WithStdin(ctx context.Context, stdin io.Reader) context.Context {
	if stdin == io.Reader(os.Stdin) {
		return ctx
	}
	return context.WithValue(ctx, pipeCacheKey{}, &pipeCache{stdin: stdin})
}

type overlayKey struct{}

// overlay redirects reads from one directory to another.
type overlay struct{ originalDir, replacementDir string }

// WithOverlay returns a context in which a file below the directory covered is read from the directory
// folder instead, if it exists there.
func WithOverlay(ctx context.Context, covered, folder string) context.Context {
	return context.WithValue(ctx, overlayKey{}, overlay{covered, folder})
}

func applyOverlay(ctx context.Context, path string) string {
	if o, ok := ctx.Value(overlayKey{}).(overlay); ok {
		if name, below := strings.CutPrefix(path, o.originalDir+"/"); below {
			if _, err := os.Stat(filepath.Join(o.replacementDir, name)); err == nil {
				return filepath.Join(o.replacementDir, name)
			}
		}
	}
	return path
}

// Read returns the unmodified bytes of a file. For a pipe it blocks until the pipe is closed or the
// context ends. A pipe is opened once, and later calls return the same bytes. The file system gets
// filecall.Timeout to answer, or until the context's deadline if that is later. The error is a
// *fs.PathError.
func Read(ctx context.Context, path string, kind Kind) ([]byte, error) {
	all, ok := ctx.Value(pipeCacheKey{}).(*pipeCache)
	if !ok {
		all = processPipes
	}
	path = applyOverlay(ctx, path)
	timeout := filecall.Timeout
	if deadline, limited := ctx.Deadline(); limited {
		timeout = max(timeout, time.Until(deadline))
	}
	var info fs.FileInfo
	var err error
	if path != Stdin {
		info, err = filecall.Get(path, timeout, func() (fs.FileInfo, error) { return os.Stat(path) })
	} else if file, ok := all.stdin.(*os.File); ok {
		info, err = file.Stat()
	}
	var content []byte
	switch {
	case errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(path, "~"):
		err = fmt.Errorf("%w (only a shell expands ~: write the whole path)", withoutPath(err))
	case err != nil:
	case info != nil && info.Mode().IsRegular() && info.Size() > kind.maxBytes:
		err = kind.tooLargeError()
	case path != Stdin && (info.Mode().IsRegular() || info.IsDir()):
		content, err = filecall.Get(path, timeout, func() ([]byte, error) { return readFile(path, kind) })
	default:
		content, err = all.open(path, info, kind).wait(ctx, kind)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: withoutPath(err)}
	}
	return content, nil
}

// Stream is like Read, for a file that may be too large for the memory. It returns the result of read,
// which must keep to the kind's limit. A pipe can be streamed only once.
func Stream[T any](ctx context.Context, path string, kind Kind, read func(io.Reader) (T, error)) (none T, err error) {
	var result T
	kind.consume = func(from io.Reader) (err error) {
		result, err = read(from)
		return err
	}
	if _, err := Read(ctx, path, kind); err != nil {
		return none, err // read may still be running.
	}
	return result, nil
}

// ReadFound is like Read, for a file that the program looks for in a folder without the user naming it.
// Unless the context has a deadline, it waits only briefly for a pipe.
func ReadFound(ctx context.Context, path string, kind Kind) ([]byte, error) {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, foundPipeTimeout)
		defer cancel()
	}
	content, err := Read(ctx, path, kind)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, &fs.PathError{Op: "open", Path: path, Err: fmt.Errorf("it is no regular file, and %w", withoutPath(err))}
	}
	return content, err
}

// ReadText is Read for a credential. It returns text as UTF-8, and a binary key as it is.
func ReadText(ctx context.Context, path string, kind Kind) ([]byte, error) {
	content, err := Read(ctx, path, kind)
	if err != nil {
		return nil, err
	}
	if content, err = DecodeCredential(content); err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return content, nil
}

// withoutPath unwraps a *fs.PathError, so that a message names the path only once.
func withoutPath(err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return failed.Err
	}
	return err
}

// CheckSize returns an error if a file of this kind must not have so many bytes.
func (k Kind) CheckSize(bytes int64) error {
	if bytes > k.maxBytes {
		return k.tooLargeError()
	}
	return nil
}

func (k Kind) tooLargeError() error {
	size, unit := k.maxBytes>>10, "KiB"
	for _, larger := range []string{"MiB", "GiB"} {
		if size >= 1<<10 {
			size, unit = size>>10, larger
		}
	}
	return fmt.Errorf("larger than %d %s, the limit for %s: check that it is the right file", size, unit, k.name)
}

func readFile(path string, kind Kind) ([]byte, error) {
	file, err := os.Open(path) //nolint:gosec // The user names the file.
	if err != nil {
		return nil, err
	}
	defer file.Close() // The file is only read, so an error of Close does not matter.
	return readAll(file, kind)
}

func readAll(from io.Reader, kind Kind) ([]byte, error) {
	if kind.consume != nil {
		return nil, kind.consume(from)
	}
	content, err := io.ReadAll(io.LimitReader(from, kind.maxBytes+1))
	if int64(len(content)) > kind.maxBytes {
		return nil, kind.tooLargeError()
	}
	return content, err
}

// open starts reading a pipe, unless it is already cached. Opening and reading a pipe cannot be
// interrupted, so a goroutine does both. That goroutine leaks if nobody writes to the pipe.
func (s *pipeCache) open(path string, info fs.FileInfo, kind Kind) *cachedPipe {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, each := range s.opened {
		if each.info == nil && info == nil || os.SameFile(each.info, info) && each.info.Name() == info.Name() {
			return each
		}
	}
	pipe := &cachedPipe{info: info, kind: kind, openedAt: time.Now(), done: make(chan struct{})}
	s.opened = append(s.opened, pipe)
	go func() {
		defer close(pipe.done)
		if path == Stdin {
			pipe.content, pipe.err = readAll(s.stdin, kind)
		} else {
			pipe.content, pipe.err = readFile(path, kind)
		}
	}()
	return pipe
}

func (s *cachedPipe) wait(ctx context.Context, kind Kind) ([]byte, error) {
	device := s.info != nil && s.info.Mode()&fs.ModeCharDevice != 0 // A device gets no pipeTimeout, since a person may be typing.
	if _, limited := ctx.Deadline(); !limited && !device {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, s.openedAt.Add(pipeTimeout))
		defer cancel()
	}
	select {
	case <-s.done:
	case <-ctx.Done():
	}
	select {
	case <-s.done:
	default:
		return nil, fmt.Errorf("its writer has not closed it: %w", ctx.Err())
	}
	if kind.name != s.kind.name && (len(s.content) > 0 || s.kind.consume != nil) {
		return nil, fmt.Errorf("it was read as %s, and cannot be %s too: name a file for one of them", s.kind.name, kind.name)
	}
	return bytes.Clone(s.content), s.err
}
