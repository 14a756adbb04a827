package outbox

import (
	"cmp"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/frames"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

const (
	// drainTime is how long messages still go out after the node has ended the link. It is short, since
	// the site learns of the end only afterwards, and what it sends meanwhile is lost.
	drainTime = time.Second
	// holdsBackFor is how long State.HoldsBack stays true. A full outbox gives credit now and then, as
	// it drains.
	holdsBackFor = 2 * time.Second
)

var (
	errNotDrained = errors.New("the node has ended the link, and the site does not take what waits")
	errOverrun    = errors.New("there is no room for the rest of a message that the site has begun to take")
	errPanic      = errors.New("a goroutine of the outbox has panicked")
)

// Conn is the connection to the node as a site sees it, with an outbox in front. One goroutine reads it,
// and one at a time writes. It carries one stream of HTTP/2, as a link has.
type Conn struct {
	net.Conn
	queue         *queue
	runRecovering func(run func())

	// writeLock is a semaphore that is held during a write to the node. It guards fromSite.
	writeLock chan struct{}
	fromSite  splitter

	// mu guards the fields below, and is never held while a connection blocks. changed wakes Read.
	mu      sync.Mutex
	changed sync.Cond
	// stream is the id of the link's stream, or 0 until the site has opened it.
	stream     uint32
	fromNode   splitter
	boundaries messages.Boundaries
	// hasBacklog is true while the node's next bytes of messages must go through the queue.
	hasBacklog bool
	// control has the node's frames that overtake the messages, and ending those that end the stream.
	control, ending []byte
	siteCredit      siteCredit
	// owedCredit is the credit that the node has used, and not got back.
	owedCredit     int
	isGivingCredit bool

	// isNodeRead is true while a goroutine reads the node. isCallerAway is true between two calls of
	// Read, and readAhead fires when that has lasted too long.
	isNodeRead, isCallerAway bool
	readAhead                *time.Timer
	// hadOnlyPings is true if the last result of Read had the size of one or two pings.
	hadOnlyPings bool
	// isDraining is true once the node has ended the link while messages waited.
	isDraining bool
	// err is what Read returns once nothing is left.
	err error
}

// Wrap puts an outbox in front of the connection to the node that carries a group's link. The caller
// must close the result. Each goroutine runs within runRecovering, which may recover its panic.
func (p *Pool) Wrap(node net.Conn, group string, runRecovering func(run func())) *Conn {
	c := &Conn{
		Conn: node, runRecovering: runRecovering,
		writeLock: make(chan struct{}, 1), fromSite: splitter{scanner: frames.NewClientScanner()},
		siteCredit: siteCredit{connection: frames.InitialWindow, initialWindow: frames.InitialWindow},
	}
	c.queue = &queue{pool: p, group: group, onOverrun: func() { c.spawn(func() error { return errOverrun }) }}
	c.changed.L = &c.mu
	c.readAhead = time.AfterFunc(idleReadAheadDelay, c.readAheadIfCallerIsAway)
	return c
}

// State describes the outbox of one link, or the sum of several.
type State struct {
	// Messages and Bytes are what waits, and Wait is the age of the oldest message.
	Messages, Bytes int
	Wait            time.Duration
	// LacksCredit is true if messages wait since the site's node does not take them, and not for the line.
	LacksCredit bool
	// HoldsBack is true if the outbox is full, and makes the node wait.
	HoldsBack bool
	// Dropped counts the messages for which there was no room, or which waited for a slow site when the
	// link ended. Lost counts the others that waited then.
	Dropped, Lost uint64
}

// Add adds the state of another link.
func (s *State) Add(other State) {
	s.Messages, s.Bytes, s.Wait = s.Messages+other.Messages, s.Bytes+other.Bytes, max(s.Wait, other.Wait)
	s.LacksCredit, s.HoldsBack = s.LacksCredit || other.LacksCredit, s.HoldsBack || other.HoldsBack
	s.Dropped, s.Lost = s.Dropped+other.Dropped, s.Lost+other.Lost
}

// State returns the outbox's current state, also after Close. It never blocks on the link.
func (c *Conn) State() State {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.queue.state()
	state.LacksCredit = state.Bytes > 0 && c.siteCredit.available() == 0
	return state
}

// spawn runs a part of the connection in a goroutine. If that fails, the link ends.
func (c *Conn) spawn(run func() error) {
	go c.runRecovering(func() {
		err := errPanic
		defer func() {
			if err != nil {
				_ = c.Conn.Close() // This ends a Read that waits for the node.
				c.mu.Lock()
				defer c.mu.Unlock()
				c.fail(err)
			}
		}()
		err = run()
	})
}

// fail makes Read return err, once the outbox has drained. The caller holds c.mu.
func (c *Conn) fail(err error) {
	c.err = cmp.Or(c.err, err)
	c.limitDrain()
	c.changed.Broadcast()
}

// limitDrain ends the connection if messages still wait after drainTime. The caller holds c.mu.
func (c *Conn) limitDrain() {
	if c.isDraining || !c.hasBacklog {
		return
	}
	c.isDraining = true
	time.AfterFunc(drainTime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.hasBacklog {
			c.abort(errNotDrained)
		}
	})
}

func (c *Conn) discardOutbox() { c.queue.close(c.siteCredit.available() == 0) }

// abort discards the outbox, and makes Read return err. The caller holds c.mu.
func (c *Conn) abort(err error) {
	c.discardOutbox()
	c.hasBacklog, c.ending = false, nil
	c.fail(err)
}

// Close closes the connection to the node. The messages that wait are lost.
func (c *Conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.abort(net.ErrClosed)
	return c.Conn.Close()
}
