package server

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/auth/login"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/preflight"
)

// This file finds out what a restart would do with the files that are on the disk now. A running
// replica has its keys in memory and its connections open, so a mistake would show only months later,
// when the last good copy of a file may be gone.

// checkRestart checks whether a restart would work with the files on the disk. It stores its findings for
// the status, and logs the new ones. It must not be called concurrently.
func (s *Server) checkRestart(now time.Time) {
	file, err := s.settings, error(nil)
	if s.options.Reload != nil {
		file, err = s.options.Reload()
	}
	var failures, notInEffect, staleRoles []string
	if err != nil {
		failures, file = []string{unloadableConfigNote(err)}, s.settings
	} else {
		failures = slices.Concat(s.startFailureNotes(file, now), s.stateLossNotes(file))
		if len(failures) == 0 { // Suggest a restart only if it would succeed.
			notInEffect = s.changedSettingsNotes(file)
		}
		notInEffect, staleRoles = append(notInEffect, s.backups.staleSettingsNotes(file)...), s.staleRoleNotes(file)
	}
	findings := slices.Concat(
		cluster.FindingsOf(slimcppb.Reason_REASON_RESTART_WOULD_FAIL, append(failures, s.missingHostNameNotes(file, now)...)...),
		cluster.FindingsOf(slimcppb.Reason_REASON_FILE_NOT_IN_EFFECT, notInEffect...),
		cluster.FindingsOf(slimcppb.Reason_REASON_ROLES_DIFFER, append(staleRoles, s.regrantedRoleNotes(now)...)...),
	)
	before := s.restartFindings.Swap(&findings)
	for _, found := range findings {
		if before == nil || !slices.Contains(*before, found) {
			s.logger.Warn("the files on the disk need attention", "problem", found.Text())
		}
	}
}

// unloadableConfigNote returns a status note about where a configuration file is wrong. It omits the
// problem's own text, which may quote a secret, since callers with the reader role can see the note.
func unloadableConfigNote(err error) string {
	problems, ok := errors.AsType[config.Errors](err)
	if !ok {
		return "a restart would fail: " + err.Error()
	}
	where := "its configuration file"
	if at := slices.IndexFunc(problems, func(p input.Problem) bool { return !p.Warning }); at >= 0 && problems[at].Line > 0 {
		where = fmt.Sprintf("line %d of %s", problems[at].Line, problems[at].File)
	}
	return restartFailureNote(where)
}

func restartFailureNote(where string) string {
	return "a restart would fail at " + where + `: "slim-cp config check" on that machine says why`
}

// startFailureNotes returns a status note for each thing in a valid configuration file that would keep
// the replica from starting, or would keep a listener closed.
func (s *Server) startFailureNotes(file *config.Config, now time.Time) (notes []string) {
	for _, problem := range preflight.Check("", file) {
		if !problem.Warning {
			return []string{restartFailureNote(problem.Key + " in its configuration file")}
		}
	}
	note := func(err error) {
		if err != nil {
			notes = append(notes, "a restart would fail: "+err.Error())
		}
	}
	running := slices.Concat(s.settings.Northbound, s.settings.Southbound)
	for _, listener := range slices.Concat(file.Northbound, file.Southbound) {
		if listener.Auth.Type == config.AuthJWT || listener.Auth.Type == config.AuthOIDC { // Only these types of auth read files.
			_, err := login.New(listener.Key+".auth", listener.Auth, nil, hclog.NewNullLogger())
			note(err)
		}
		// Check only TLS settings that no running listener has, since the periodic reload of
		// certificates checks the others.
		if !slices.ContainsFunc(running, func(l config.Listener) bool { return reflect.DeepEqual(l.TLS, listener.TLS) }) {
			_, err := loadListenerTLS(listener, now)
			note(err)
		}
	}
	if next, old := file.Cluster, s.settings.Cluster; next != nil && old != nil {
		if !reflect.DeepEqual(next.TLS, old.TLS) || next.Advertise != old.Advertise {
			note(s.checkClusterTLS(next, now))
		}
	}
	return notes
}

// usesTLSFromFiles reports whether a listener has TLS that can be checked without a SPIRE agent.
func usesTLSFromFiles(settings config.ServerTLS) bool {
	return !settings.Insecure && settings.Source.Type != config.SourceSPIRE && settings.ClientCA.Type != config.SourceSPIRE
}

// loadListenerTLS loads the TLS settings with which a listener would start. It returns nil unless
// usesTLSFromFiles is true.
func loadListenerTLS(listener config.Listener, now time.Time) (security *auth.Security, err error) {
	if usesTLSFromFiles(listener.TLS) {
		if security, err = auth.NewSecurity(listener.Key+".tls", listener.TLS, nil); err == nil {
			_, err = security.Refresh(now)
		}
	}
	return security, err
}

// checkClusterTLS returns why the other replicas would refuse this one after a restart with the given
// cluster section, or nil.
func (s *Server) checkClusterTLS(section *config.Cluster, now time.Time) error {
	if !usesTLSFromFiles(section.TLS) {
		return nil
	}
	security, err := auth.NewPeerSecurity(section, nil)
	if err != nil {
		return err
	}
	if reflect.DeepEqual(section.PeerIdentity, s.settings.Cluster.PeerIdentity) {
		security.RequireName(s.replica.CheckCertificate)
	}
	if _, err := security.Refresh(now); err != nil {
		return err
	}
	return security.CertificateWarning()
}

// stateLossNotes returns why the replica would restart without its state, or unable to decrypt its secrets.
func (s *Server) stateLossNotes(file *config.Config) (notes []string) {
	if own := dataDirOf(s.settings); own != "" && dataDirOf(file) != own {
		notes = append(notes, "a restart would not find the state: the configuration file no longer names the data directory "+own)
	}
	// Report a missing encryption key only if the running replica still has it. A key that it lacks too
	// gets a separate note.
	if id := s.newKeyring(file).Lacks(s.store.View()); id != "" && slices.Contains(s.keyring.IDs(), id) {
		notes = append(notes, fmt.Sprintf("a restart could not open the secrets of groups: the files on the disk lack the encryption key %s; "+
			"put it back into encryption.keys before this replica stops", id))
	}
	return notes
}

func dataDirOf(settings *config.Config) string {
	if settings.Cluster != nil {
		return settings.Cluster.DataDir
	}
	return settings.Database.Path
}

// staleRoleNotes returns a note for each listener whose active roles differ from those in the file.
func (s *Server) staleRoleNotes(file *config.Config) (notes []string) {
	for _, each := range s.grpcServers.north {
		running := *each.roles.settings.Load()
		switch roles, obstacle := reloadableRoles(running, file); {
		case obstacle != "":
			notes = append(notes, fmt.Sprintf("listener %s keeps its roles until a restart: %s", running.Key, obstacle))
		case rolesDigest(roles) != rolesDigest(running.Roles):
			notes = append(notes, fmt.Sprintf("listener %s grants other roles than the configuration file has: send SIGHUP", running.Key))
		}
	}
	return notes
}

// missingHostNameNotes returns a note for each host name that registered nodes dial, and that the
// certificate on the disk lacks.
func (s *Server) missingHostNameNotes(file *config.Config, now time.Time) (notes []string) {
	s.dialledNames.forgetGoneNodes(s.nodeService, s.store)
	for _, running := range s.settings.Southbound {
		at := slices.IndexFunc(file.Southbound, func(l config.Listener) bool { return l.Endpoint == running.Endpoint })
		if at < 0 {
			continue
		}
		security, err := loadListenerTLS(file.Southbound[at], now)
		if security == nil || err != nil { // Another note reports the error.
			continue
		}
		for _, host := range s.dialledNames.hostsOfListener(running.Key) {
			if !security.IsValidFor(host.name) {
				notes = append(notes, fmt.Sprintf("listener %s: the certificate on the disk lacks the name %s, so %s could not connect again: "+
					"issue one with that name", running.Key, host.name, host.describeNodes()))
			}
		}
	}
	return notes
}
