package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/config/fleetconfig"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/server/migrate"
)

// importNoticeDelay is how long a replica waits for another's import before it says so.
const importNoticeDelay = 2 * time.Second

// submitFiles gives the cluster what this replica's files say: upstream's database first,
// then the configuration. So a replica that has submitted its configuration has nothing
// left to import. It returns nil when the context has ended.
func (s *Server) submitFiles(ctx context.Context) error {
	database := s.settings.Database
	if database.SQLitePath == "" {
		return s.publisher.Present(ctx)
	}
	importer := migrate.Importer{
		Path: database.SQLitePath, DataDir: database.Path, Fleet: fleetconfig.FromSettings(s.settings),
		Replica: s.replica, Keyring: s.keyring, Logger: s.logger.Named("import"), Audit: s.audit.changes,
	}
	switch err := importer.Run(ctx); {
	case ctx.Err() != nil:
		return nil
	case err != nil:
		return err
	}
	if err := s.publisher.Present(ctx); err != nil {
		return err
	}
	s.waitImport(ctx)
	return nil
}

// waitImport returns when no other member may have a database to import. Until then this
// replica would refuse nodes whose secrets are in that database.
func (s *Server) waitImport(ctx context.Context) {
	notice := time.After(importNoticeDelay)
	for reason := s.pendingImport(); reason != ""; reason = s.pendingImport() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(membershipInterval):
		case <-notice:
			fmt.Fprintln(s.options.Stdout, waitingLine+reason)
		}
	}
}

// pendingImport says which replica of a new cluster has not finished its first start, "" if
// all have. A cluster that has nodes waits for nobody.
func (s *Server) pendingImport() string {
	view := s.store.View()
	if view.ImportedDatabase() != "" || view.NodeCount() > 0 || view.ConfigManaged() || view.ActiveSchema() < fsm.ImportSchema {
		return ""
	}
	for _, member := range s.replica.Members() {
		if record, ok := view.Replica(member.ReplicaID); member.ReplicaID != s.replica.ReplicaID() && (!ok || !record.Presented()) {
			return member.ReplicaID + " may have a database to import; see its log, or remove it from the cluster"
		}
	}
	// An automatic bootstrap begins with one member. Removed replicas count as having joined.
	if section := s.settings.Cluster; section != nil && len(slices.Collect(view.Replicas())) < section.BootstrapExpect {
		return "a replica that has not joined may have a database to import; start it, or lower cluster.bootstrap_expect"
	}
	return ""
}
