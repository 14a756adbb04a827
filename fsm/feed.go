package fsm

import (
	"context"
	"sync"
)

// maxFeedChanges is the most changes that a feed buffers for a slow reader. Beyond it the feed sets
// Changes.All, so no change is missed.
const maxFeedChanges = 100_000

// Changes lists the keys of the records that a run of log entries has changed. A key may appear more than once.
type Changes struct {
	// All is true if anything may have changed. Names, Services, Links and Nodes are then empty.
	All bool
	// Names are the names whose announcers changed, each with its announcing groups before the change.
	Names []NameChange
	// Services are names whose change may also have moved the routes of all other instances of their service.
	Services []Name
	// Links are the links that were created, changed or removed, each with its record before the change.
	Links []LinkChange
	// Nodes are the ids of the nodes whose record or sessions changed.
	Nodes []string
	// Trees is true if paths between groups may have changed.
	Trees bool
	// Fleet is true if the fleet configuration changed.
	Fleet bool
	// Secrets is true if the secret of some group may have changed.
	Secrets bool
	// UnverifiedWithdrawals has the ids of nodes that have withdrawn a name which they may still serve. The leader
	// must check the withdrawal against their route list (protocol N7).
	UnverifiedWithdrawals []string
	// Resync are the ids of nodes whose route and connection lists the leader should read, for example
	// because they may have lost a link (protocol N7).
	Resync []string
	// Forgotten are the names that nodes have withdrawn, whether or not they had announced them. A node
	// that withdraws a name can no longer delete its own routes of that name (protocol N6).
	Forgotten []NodeName
	// Disputes are the ids of links whose accepting end a second node claims (protocol L2).
	Disputes []string
	// KeptOut has a node's id once for each of its announcements that a limit has rejected (protocol A12).
	KeptOut []string
}

// NameChange is a change of a name's announcers.
type NameChange struct {
	Name         Name
	GroupsBefore []string
}

// NodeName is a name at a node.
type NodeName struct {
	NodeID string
	Name   Name
}

// LinkChange is a change of a link.
type LinkChange struct {
	LinkID string
	// Before is nil for a new link.
	Before *Link
}

// Feed is a reader's queue of changes. Only the newest view is kept: changes
// of several entries merge while the reader is busy.
type Feed struct {
	store *Store

	mu      sync.Mutex
	changes Changes
	view    *View
	ready   chan struct{} // has one element while there are unread changes
}

// Subscribe returns a new feed. Its first batch has Changes.All set. The caller must close the feed.
func (s *Store) Subscribe() *Feed {
	feed := &Feed{store: s, ready: make(chan struct{}, 1)}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.feeds[feed] = struct{}{}
	feed.push(nil, s.View())
	return feed
}

// Close ends the feed. It may be called more than once.
func (f *Feed) Close() {
	f.store.mu.Lock()
	defer f.store.mu.Unlock()
	delete(f.store.feeds, f)
}

// Next returns the changes since the last call, and the view after them. Together with earlier calls,
// that covers every change up to the view's index. It blocks until there is a change or the context
// ends.
func (f *Feed) Next(ctx context.Context) (Changes, *View, error) {
	select {
	case <-f.ready:
	case <-ctx.Done():
		return Changes{}, nil, ctx.Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	changes, view := f.changes, f.view
	f.changes = Changes{}
	return changes, view, nil
}

// push merges changes into the feed and wakes its reader. It never blocks, since the caller holds the
// store's lock.
func (f *Feed) push(changes *Changes, view *View) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.view = view
	f.changes.merge(changes)
	select {
	case f.ready <- struct{}{}:
	default:
	}
}

func (c *Changes) merge(more *Changes) {
	if more == nil || c.size()+more.size() > maxFeedChanges {
		// The requests to the leader, such as Resync and UnverifiedWithdrawals, survive the reset, since a reader
		// cannot recover them from the state.
		*c = Changes{All: true, Fleet: true, Secrets: true, Resync: c.Resync, UnverifiedWithdrawals: c.UnverifiedWithdrawals, Disputes: c.Disputes, Forgotten: c.Forgotten, KeptOut: c.KeptOut}
	}
	if more == nil {
		return
	}
	if c.size() < maxFeedChanges {
		c.Resync = append(c.Resync, more.Resync...)
		c.UnverifiedWithdrawals = append(c.UnverifiedWithdrawals, more.UnverifiedWithdrawals...)
		c.Forgotten = append(c.Forgotten, more.Forgotten...)
		c.Disputes = append(c.Disputes, more.Disputes...)
		c.KeptOut = append(c.KeptOut, more.KeptOut...)
	}
	if c.All {
		return
	}
	c.Names = append(c.Names, more.Names...)
	c.Services = append(c.Services, more.Services...)
	c.Links = append(c.Links, more.Links...)
	c.Nodes = append(c.Nodes, more.Nodes...)
	c.Trees = c.Trees || more.Trees
	c.Fleet = c.Fleet || more.Fleet
	c.Secrets = c.Secrets || more.Secrets
}

func (c *Changes) size() int {
	return len(c.Names) + len(c.Services) + len(c.Links) + len(c.Nodes) +
		len(c.Resync) + len(c.UnverifiedWithdrawals) + len(c.Forgotten) + len(c.Disputes) + len(c.KeptOut)
}
