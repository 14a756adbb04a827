package server

import (
	"context"
	"fmt"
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
		if path == "" {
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
	s.audit.changes = s.audit.open(settings.ChangesFile, s.settings)
	s.audit.denials = s.audit.open(settings.DenialsFile, s.settings)
	s.metrics.MustRegister(droppedLines("audit", s.audit.dropped))
	return nil
}

func (a *auditFiles) open(path string, settings *config.Config) hclog.Logger {
	if path == "" {
		return nil
	}
	writer := logging.NewWriter(logging.File{Path: path, MaxSize: settings.Audit.MaxSize})
	a.writers = append(a.writers, writer)
	return logging.Format(writer, settings.Tracing.Format == config.LogJSON)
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
