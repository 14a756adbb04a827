package channels

import (
	"maps"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/channelids"
)

// Registry tracks which names are channels, for one leadership. It applies the rule of package
// channelids, and also remembers a channel whose members have left. Its methods may be called with any
// lock held.
type Registry struct {
	mu            sync.Mutex
	liveChannels  map[fsm.Name]*channel // the channels that have members, by name without instance id
	endedChannels *recentNames
	// oneNodeChannels has the ids of the channels that have had several members at one node.
	oneNodeChannels *recentNames
}

// channel has the state of a channel that has members. Each moderator, the application that creates a
// channel, adds two instance ids to the channel's name.
type channel struct {
	membersChangedAt time.Time // when a member last joined or left
	// oddIDCountSince is, by node id, since when a node has announced an odd number of the channel's
	// instance ids. Members announce them in pairs, so the name may not be a channel's.
	oddIDCountSince   map[string]time.Time
	undeletableRoutes map[fsm.Name]undeletableRouteSet
}

// New returns a registry that knows no channel.
func New() *Registry {
	return &Registry{liveChannels: map[fsm.Name]*channel{}, endedChannels: newRecentNames(), oneNodeChannels: newRecentNames()}
}

func serviceOf(name fsm.Name) fsm.Name {
	name.ID = fsm.NoInstance
	return name
}

// Follow updates the registry from a batch of state changes. It must have returned before any other
// method is called with that view.
func (r *Registry) Follow(changes fsm.Changes, view *fsm.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for service := range r.changedChannels(changes, view) {
		r.update(view, service)
	}
	r.recordOneNodeChannels(changes.Forgotten, view)
	if changes.Trees {
		for _, c := range r.liveChannels {
			c.resetHarmlessTimers(view)
		}
	}
}

// changedChannels returns the changed services that are channels, or may be. The change of any other name
// costs a few lookups, however many instances its service has.
func (r *Registry) changedChannels(changes fsm.Changes, view *fsm.View) map[fsm.Name]bool {
	services := map[fsm.Name]bool{}
	consider := func(name fsm.Name, record *fsm.NameRecord) {
		if service := serviceOf(name); record != nil && len(record.Announcers) > 1 || r.isChannelLocked(service) {
			services[service] = true
		}
	}
	for _, change := range changes.Names {
		record, _ := view.NameRecord(change.Name)
		consider(change.Name, record)
	}
	if changes.All {
		for service := range r.liveChannels {
			services[service] = true
		}
		for record := range view.Names() {
			consider(record.Name, record)
		}
	}
	return services
}

func (r *Registry) update(view *fsm.View, service fsm.Name) {
	ids := channelids.CountOf(view, service)
	if !r.isChannelLocked(service) && !ids.HasTwoSharedIDs() {
		return
	}
	if len(ids.IDsByNode) == 0 {
		delete(r.liveChannels, service)
		r.endedChannels.add(service)
		return
	}
	c := r.liveChannels[service]
	if c == nil {
		c = &channel{oddIDCountSince: map[string]time.Time{}, undeletableRoutes: map[fsm.Name]undeletableRouteSet{}}
		r.liveChannels[service] = c
		r.endedChannels.remove(service)
	}
	c.membersChangedAt = time.Now()
	maps.DeleteFunc(c.oddIDCountSince, func(nodeID string, _ time.Time) bool { return !ids.HasOddIDCount(nodeID) })
	for nodeID := range ids.IDsByNode {
		if ids.HasOddIDCount(nodeID) && c.oddIDCountSince[nodeID].IsZero() {
			c.oddIDCountSince[nodeID] = c.membersChangedAt
		}
	}
	c.resetHarmlessTimers(view)
}

// IsChannel reports whether a name is that of a channel, which may have ended.
func (r *Registry) IsChannel(name fsm.Name) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isChannelLocked(serviceOf(name))
}

// isChannelLocked reports whether a service name is that of a channel, and forgets a name that has
// turned out to be an ordinary service's. r.mu is held.
func (r *Registry) isChannelLocked(service fsm.Name) bool {
	c := r.liveChannels[service]
	if c == nil {
		return r.endedChannels.has(service)
	}
	if end := c.countsAsChannelUntil(); !end.IsZero() && !time.Now().Before(end) {
		delete(r.liveChannels, service)
		return false
	}
	return true
}

// countsAsChannelUntil returns when the name stops counting as a channel's, because a node keeps
// announcing an odd number of its instance ids. It is zero while all nodes announce them in pairs, as
// members do.
func (c *channel) countsAsChannelUntil() (end time.Time) {
	for _, since := range c.oddIDCountSince {
		end = earlier(end, since.Add(channelids.UnpairedTimeout))
	}
	return end
}

// earlier returns the earlier of two times. A zero time stands for never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
