package server

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/auth/login"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/northbound"
)

// listenerRoles are the roles that a northbound listener currently grants. Only one goroutine replaces them.
type listenerRoles struct {
	users     *login.Login
	access    *northbound.LiveAccess
	settings  atomic.Pointer[config.Listener] // the listener's settings from the start, with its current roles
	regranted regrantedRoles
}

func newListenerRoles(settings config.Listener, users *login.Login) *listenerRoles {
	r := &listenerRoles{users: users, access: northbound.NewLiveAccess(accessRules(settings, users))}
	r.settings.Store(&settings)
	return r
}

func (r *listenerRoles) replace(roles map[string]config.Role) {
	settings := *r.settings.Load()
	settings.Roles = roles
	r.access.Replace(accessRules(settings, r.users))
	r.settings.Store(&settings)
}

// reloadRoles gives each northbound listener the roles that a file has for it. It needs no leader:
// an operator's access must end also on a replica that is cut off.
func (s *Server) reloadRoles(file *config.Config) {
	for _, each := range s.grpcServers.north {
		running := *each.roles.settings.Load()
		switch roles, obstacle := reloadableRoles(running, file); {
		case obstacle != "":
			s.logger.Warn("the roles of a listener stay as they are until a restart", "listener", running.Key, "reason", obstacle)
		case rolesDigest(roles) != rolesDigest(running.Roles):
			each.roles.replace(roles)
			if names := each.roles.regranted.recordReload(running.Roles, roles, time.Now()); len(names) > 0 {
				s.logger.Warn("a reload has given back roles that were taken away", "listener", running.Key, "names", slices.Sorted(slices.Values(names)))
			}
			s.logger.Info("the roles of the file are active", "listener", running.Key,
				"roles", rolesDigest(roles), "admin", describeAdmins(*each.roles.settings.Load()))
		}
	}
}

// regrantedRoleNotes returns the status notes about roles that a reload has granted again.
func (s *Server) regrantedRoleNotes(now time.Time) (notes []string) {
	for _, each := range s.grpcServers.north {
		if note := each.roles.regranted.statusNote(each.settings.Key, now); note != "" {
			notes = append(notes, note)
		}
	}
	return notes
}

// reloadableRoles returns the roles that a file has for a running listener, or else why that listener cannot
// use them. A listener keeps its TLS and auth until a restart, and roles that were written for other
// settings could let the wrong callers in. An empty file, for example, describes a plaintext listener
// on port 50051 without roles. Applied to the running listener, that would make every client with a
// certificate an administrator.
func reloadableRoles(running config.Listener, file *config.Config) (roles map[string]config.Role, obstacle string) {
	at := slices.IndexFunc(file.Northbound, func(l config.Listener) bool { return l.Endpoint == running.Endpoint })
	hasRoles := func(l config.Listener) bool { return len(l.Roles) > 0 }
	if !hasRoles(running) && !slices.ContainsFunc(file.Northbound, hasRoles) {
		return nil, ""
	}
	if at < 0 {
		return nil, "the file has no northbound listener with its endpoint"
	}
	next := file.Northbound[at]
	sameProof := next.Auth.Type == running.Auth.Type && next.TLS.Insecure == running.TLS.Insecure &&
		next.TLS.ClientCA.Type == running.TLS.ClientCA.Type && next.AllowAnonymousAdmin == running.AllowAnonymousAdmin
	sameCallers := reflect.DeepEqual(next.Auth, running.Auth) && reflect.DeepEqual(next.TLS.ClientCA, running.TLS.ClientCA)
	switch {
	case !hasRoles(next) && !hasRoles(running):
	case !sameProof:
		return nil, "the file also changes how its callers prove who they are"
	case !hasRoles(next) && !sameCallers:
		return nil, "the file removes its roles, and also changes its auth or tls.client_ca"
	}
	return next.Roles, ""
}

// rolesDigest returns a short hash that is equal for roles that name the same callers, in any order. It
// reveals no name, since callers with the reader role can see it.
func rolesDigest(roles map[string]config.Role) string {
	if len(roles) == 0 {
		return northbound.NoRoles
	}
	highest := map[string]caller.Role{}
	for name, given := range roles {
		role, _ := caller.ParseRole(name) // Ignore the error: the file was validated.
		grant := func(claim string, values []string) {
			for _, value := range values {
				key := fmt.Sprintf("%q=%q", claim, value)
				highest[key] = max(highest[key], role)
			}
		}
		grant("", given.Names)
		for claim, values := range given.Claims {
			grant("claim "+claim, values)
		}
	}
	sum := sha256.Sum256(fmt.Append(nil, highest)) // fmt sorts the keys of a map, so the hash is stable.
	return hex.EncodeToString(sum[:4])
}

// grantedRoleDigests returns the distinct hashes of the roles on those northbound listeners that the
// most callers can reach. The other listeners are left out, so that a local socket on one replica does
// not make its roles differ from those of the other replicas.
func (s *Server) grantedRoleDigests() (digests []string) {
	widest := socketUsers
	for _, settings := range s.settings.Northbound {
		widest = max(widest, exposureOf(settings))
	}
	for _, each := range s.grpcServers.north {
		if exposureOf(each.settings) == widest {
			digests = append(digests, rolesDigest(each.roles.settings.Load().Roles))
		}
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}
