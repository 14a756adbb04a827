package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
)

const (
	// denialsFile is the default file for denied calls, in the data directory.
	denialsFile = "denials.log"
	// auditFlushTimeout is how long a shutdown waits for the last lines to reach the audit files.
	auditFlushTimeout = time.Second
)

// auditFiles has the loggers for the two audit files, which record operators' changes and denied calls.
// A logger is nil if it has no file.
type auditFiles struct {
	changes, denials hclog.Logger
	writers          []*logging.Writer
	files            []*errorLoggingFile
}

// openAudit opens the audit files. It fails if a file that the configuration names cannot be written.
func (s *Server) openAudit() error {
	settings, dataDir := s.settings.Audit, s.settings.Database.Path
	for key, path := range map[string]string{"changes_file": settings.ChangesFile, "denials_file": settings.DenialsFile} {
		if path == "" || s.stdStreamFor(path) != nil {
			continue
		}
		file := logging.File{Path: path, MaxSize: settings.MaxSize}
		if _, err := filecall.Get(path, filecall.Timeout, func() (int, error) { return file.Write(nil) }); err != nil {
			return fmt.Errorf("audit.%s: %w", key, err)
		}
	}
	if s.settings.Cluster != nil {
		dataDir = s.settings.Cluster.DataDir
	}
	if settings.DenialsFile == "" && dataDir != "" {
		settings.DenialsFile = filepath.Join(dataDir, denialsFile)
	}
	s.audit.changes = s.openAuditFile(settings.ChangesFile)
	s.audit.denials = s.openAuditFile(settings.DenialsFile)
	s.metrics.MustRegister(droppedLinesCounter("audit", s.audit.droppedLineCount))
	return nil
}

// stdStreamFor returns the writer for a path that stands for stdout, stderr or the null device. It
// returns nil for any other path.
func (s *Server) stdStreamFor(path string) io.Writer {
	switch filepath.Clean(path) {
	case "-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1":
		return s.options.Stdout
	case "/dev/stderr", "/dev/fd/2", "/proc/self/fd/2":
		return cmp.Or(s.options.Stderr, io.Discard)
	case os.DevNull:
		return io.Discard
	}
	return nil
}

func (s *Server) openAuditFile(path string) hclog.Logger {
	if path == "" {
		return nil
	}
	out := s.stdStreamFor(path)
	if out == nil {
		file := &errorLoggingFile{
			Path: path, MaxSize: s.settings.Audit.MaxSize, checkMayWrite: s.replica.CheckMayWrite, logger: s.logger,
		}
		out, s.audit.files = file, append(s.audit.files, file)
	}
	writer := logging.NewWriter(out)
	s.audit.writers = append(s.audit.writers, writer)
	return logging.Format(writer, s.settings.Tracing.Format == config.LogJSON)
}

// errorLoggingFile is an audit file that logs when its writes begin to fail, and when they succeed
// again. Only one goroutine writes to it.
type errorLoggingFile struct {
	logging.File
	checkMayWrite func(path string) error
	logger        hclog.Logger
	failing       bool
	// writeBegan is when the write in progress began, or nil. A write has no timeout, since the lines
	// behind it wait in their queue, and outlast a short outage there.
	writeBegan atomic.Pointer[time.Time]
}

func (f *errorLoggingFile) Write(line []byte) (int, error) {
	f.writeBegan.Store(new(time.Now()))
	defer f.writeBegan.Store(nil)
	n, err := 0, f.checkMayWrite(f.Path)
	if err == nil {
		n, err = f.File.Write(line)
	}
	switch {
	case err != nil && !f.failing:
		f.logger.Error("cannot write an audit file, so its lines are lost: make it writable for this process", "file", f.Path, "error", err)
	case err == nil && f.failing:
		f.logger.Info("an audit file is written again", "file", f.Path)
	}
	f.failing = err != nil
	return n, err
}

// statusNotes returns a note for each audit file whose write hangs.
func (a *auditFiles) statusNotes(now time.Time) (notes []string) {
	for _, file := range a.files {
		if began := file.writeBegan.Load(); began != nil && now.Sub(*began) > filecall.Timeout {
			notes = append(notes, fmt.Sprintf("the audit file %s is not written: %v", file.Path, filecall.ErrHung))
		}
	}
	return notes
}

func (a *auditFiles) droppedLineCount() (lines uint64) {
	for _, writer := range a.writers {
		lines += writer.Dropped()
	}
	return lines
}

func (a *auditFiles) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, auditFlushTimeout)
	defer cancel()
	for _, writer := range a.writers {
		_ = writer.Close(ctx) // a hanging disk must not keep the process from exiting
	}
}
