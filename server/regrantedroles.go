package server

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/config"
)

// regrantNoteDuration is how long the status reports a role that was granted again. The note expires,
// since the grant may be deliberate.
const regrantNoteDuration = 24 * time.Hour

// regrantedRoles detects that a reload grants a role again that an earlier reload took away. That
// happens when the replicas' files are renewed from an older copy of the generated directory. It
// affects all replicas alike, so comparing their roles would not reveal it.
type regrantedRoles struct {
	mu sync.Mutex
	// loweredNames has the names of the callers whose role a reload has lowered.
	loweredNames map[string]bool
	// regrantedAt is when each caller got a higher role, either after a reload had lowered it, or
	// because the listener lost all its roles. The name caller.Everybody stands for all callers
	// without a role.
	regrantedAt map[string]time.Time
}

// recordReload records a change of roles, and returns the names of the callers that got a role back through it.
func (r *regrantedRoles) recordReload(before, after map[string]config.Role, now time.Time) (returned []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.loweredNames == nil {
		r.loweredNames, r.regrantedAt = map[string]bool{}, map[string]time.Time{}
	}
	names := maps.Clone(r.loweredNames)
	names[caller.Everybody] = true
	for _, role := range before {
		for _, name := range role.Names {
			names[name] = true
		}
	}
	for name := range names {
		had, has := roleOfName(before, name), roleOfName(after, name)
		switch {
		case has < had:
			r.loweredNames[name] = true
			delete(r.regrantedAt, name)
		case has > had && (r.loweredNames[name] || len(after) == 0):
			delete(r.loweredNames, name)
			r.regrantedAt[name] = now
			returned = append(returned, name)
		}
	}
	return returned
}

// roleOfName returns the role of the caller with a name. If the listener has no roles at all, it
// returns admin, the highest role that such a listener can give.
func roleOfName(roles map[string]config.Role, name string) caller.Role {
	if len(roles) == 0 {
		return caller.Admin
	}
	return grantsOf(roles).RoleOf(caller.Caller{Names: []string{name}})
}

// statusNote returns the note for the status, or "" if no role was granted again recently. It names no
// caller, since callers with the reader role can see it.
func (r *regrantedRoles) statusNote(listener string, now time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.regrantedAt, func(_ string, at time.Time) bool { return now.Sub(at) > regrantNoteDuration })
	if len(r.regrantedAt) == 0 {
		return ""
	}
	return fmt.Sprintf("%s: a reload has given back a role that was taken away, or removed all roles: "+
		"check that the file is not from an older copy; the log names who has it", listener)
}
