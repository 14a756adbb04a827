package server

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/caller"
	"github.com/slim-cp/slim-cp/config"
)

// returnedFor is how long status tells of a role that has come back. It may have been meant.
const returnedFor = 24 * time.Hour

// returnedRoles notices when a reload gives back what an earlier one took away. A renewal from an older copy
// of the generated directory does that at all replicas alike, so their roles do not differ.
type returnedRoles struct {
	mu sync.Mutex
	// lowered has the names whose role a reload has lowered.
	lowered map[string]bool
	// since says when such a name got a higher role again. The name caller.Everybody stands for all who have no role,
	// since a listener that loses its roles lets them in.
	since map[string]time.Time
}

// reloaded takes a change of roles, and returns the names that have got a role back by it.
func (r *returnedRoles) reloaded(before, after map[string]config.Role, now time.Time) (returned []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lowered == nil {
		r.lowered, r.since = map[string]bool{}, map[string]time.Time{}
	}
	names := maps.Clone(r.lowered)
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
			r.lowered[name] = true
			delete(r.since, name)
		case has > had && (r.lowered[name] || len(after) == 0):
			delete(r.lowered, name)
			r.since[name] = now
			returned = append(returned, name)
		}
	}
	return returned
}

// roleOfName returns the role of a name. Without roles it is the highest that a listener can give.
func roleOfName(roles map[string]config.Role, name string) caller.Role {
	if len(roles) == 0 {
		return caller.Admin
	}
	return grantsOf(roles).RoleOf(caller.Caller{Names: []string{name}})
}

// note returns what status says, "" if nothing. Readers see it, so it has no name.
func (r *returnedRoles) note(listener string, now time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.since, func(_ string, at time.Time) bool { return now.Sub(at) > returnedFor })
	if len(r.since) == 0 {
		return ""
	}
	return fmt.Sprintf("%s: a reload has given back a role that was taken away, or removed all roles: "+
		"check that the file is not from an older copy; the log names who has it", listener)
}
