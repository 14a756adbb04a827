package channels

import (
	"maps"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/channelids"
)

// Registry knows the channels of one leadership. It follows package channelids, and also remembers a channel
// whose members have left. Its methods may be called with any lock held.
type Registry struct {
	mu    sync.Mutex
	live  map[fsm.Name]*channel // by service
	ended *recent
	// onOneNode has the ids of the channels that have had several members at one node.
	onOneNode *recent
}

// channel is a name that has members. Each moderator gives it two ids of its own.
type channel struct {
	changed time.Time // when a member last joined or left
	// unpaired is since when a node has announced an odd number of ids, by node id.
	unpaired map[string]time.Time
	surplus  map[fsm.Name]surplusRoutes
}

// New returns a registry that knows no channel.
func New() *Registry {
	return &Registry{live: map[fsm.Name]*channel{}, ended: newRecent(), onOneNode: newRecent()}
}

func serviceOf(name fsm.Name) fsm.Name {
	name.ID = fsm.NoInstance
	return name
}

// Follow takes a batch of changes. It must have returned before anybody asks about that view.
func (r *Registry) Follow(changes fsm.Changes, view *fsm.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for service := range r.candidates(changes, view) {
		r.update(view, service)
	}
	r.followWithdrawals(changes.Forgotten, view)
	if changes.Trees {
		for _, c := range r.live {
			c.forgive(view)
		}
	}
}

// candidates returns the changed services that are channels, or may be. The change of any other name
// costs a few lookups, however many instances its service has.
func (r *Registry) candidates(changes fsm.Changes, view *fsm.View) map[fsm.Name]bool {
	services := map[fsm.Name]bool{}
	consider := func(name fsm.Name, record *fsm.NameRecord) {
		if service := serviceOf(name); record != nil && len(record.Announcers) > 1 || r.knows(service) {
			services[service] = true
		}
	}
	for _, change := range changes.Names {
		record, _ := view.NameRecord(change.Name)
		consider(change.Name, record)
	}
	if changes.All {
		for service := range r.live {
			services[service] = true
		}
		for record := range view.Names() {
			consider(record.Name, record)
		}
	}
	return services
}

func (r *Registry) update(view *fsm.View, service fsm.Name) {
	ids := channelids.Of(view, service)
	if !r.knows(service) && !ids.SharesTwo() {
		return
	}
	if len(ids.ByNode) == 0 {
		delete(r.live, service)
		r.ended.add(service)
		return
	}
	c := r.live[service]
	if c == nil {
		c = &channel{unpaired: map[string]time.Time{}, surplus: map[fsm.Name]surplusRoutes{}}
		r.live[service] = c
		r.ended.remove(service)
	}
	c.changed = time.Now()
	maps.DeleteFunc(c.unpaired, func(nodeID string, _ time.Time) bool { return !ids.Unpaired(nodeID) })
	for nodeID := range ids.ByNode {
		if ids.Unpaired(nodeID) && c.unpaired[nodeID].IsZero() {
			c.unpaired[nodeID] = c.changed
		}
	}
	c.forgive(view)
}

// Knows reports whether a name is that of a channel, which may have ended.
func (r *Registry) Knows(name fsm.Name) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.knows(serviceOf(name))
}

// knows also forgets a name that has turned out to be a service's. r.mu is held.
func (r *Registry) knows(service fsm.Name) bool {
	c := r.live[service]
	if c == nil {
		return r.ended.has(service)
	}
	if end := c.trustedUntil(); !end.IsZero() && !time.Now().Before(end) {
		delete(r.live, service)
		return false
	}
	return true
}

// trustedUntil returns when the name ceases to count as a channel's; zero while all ids are in pairs.
func (c *channel) trustedUntil() (end time.Time) {
	for _, since := range c.unpaired {
		end = earlier(end, since.Add(channelids.UnpairedLimit))
	}
	return end
}

// earlier takes a zero time for never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
