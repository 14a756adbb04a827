package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/logging"
)

const (
	// denialsFile is in the data directory, unless the configuration names another.
	denialsFile = "denials.log"
	// auditFlushTimeout bounds the wait for the last lines of the audit files.
	auditFlushTimeout = time.Second
)

// auditFiles are where changes and denials are recorded. A nil logger has no file.
type auditFiles struct {
	changes, denials hclog.Logger
	writers          []*logging.Writer
}

// openAudit fails if a file that the configuration names cannot be written.
func (s *Server) openAudit() error {
	settings, dataDir := s.settings.Audit, s.settings.Database.Path
	for key, path := range map[string]string{"changes_file": settings.ChangesFile, "denials_file": settings.DenialsFile} {
		if path == "" || s.streamAt(path) != nil {
			continue
		}
		if _, err := (logging.File{Path: path, MaxSize: settings.MaxSize}).Write(nil); err != nil {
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
	s.metrics.MustRegister(droppedLines("audit", s.audit.dropped))
	return nil
}

// streamAt returns the output of the process that a path stands for, nil if it is a file.
func (s *Server) streamAt(path string) io.Writer {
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
	out := s.streamAt(path)
	if out == nil {
		out = &reportedFile{File: logging.File{Path: path, MaxSize: s.settings.Audit.MaxSize}, logger: s.logger}
	}
	writer := logging.NewWriter(out)
	s.audit.writers = append(s.audit.writers, writer)
	return logging.Format(writer, s.settings.Tracing.Format == config.LogJSON)
}

// reportedFile says in the log when writes begin to fail, and when they succeed again. One
// goroutine writes to it.
type reportedFile struct {
	logging.File
	logger  hclog.Logger
	failing bool
}

func (f *reportedFile) Write(line []byte) (int, error) {
	n, err := f.File.Write(line)
	switch {
	case err != nil && !f.failing:
		f.logger.Error("cannot write an audit file, so its lines are lost: make it writable for this process", "file", f.Path, "error", err)
	case err == nil && f.failing:
		f.logger.Info("an audit file is written again", "file", f.Path)
	}
	f.failing = err != nil
	return n, err
}

func (a *auditFiles) dropped() (lines uint64) {
	for _, writer := range a.writers {
		lines += writer.Dropped()
	}
	return lines
}

func (a *auditFiles) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, auditFlushTimeout)
	defer cancel()
	for _, writer := range a.writers {
		_ = writer.Close(ctx) // a disk that hangs must not keep the process
	}
}
