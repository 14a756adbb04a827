package ping

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sidecar/ping/wire"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// lifetime ends an application whose ping has lost its leader, so that no name stays behind.
	lifetime = 30 * time.Second
	// maxApps bounds the applications at one node, and maxListeners the listeners that are tried.
	maxApps, maxListeners = 16, 4
	openTimeout           = 2 * time.Second
	interval              = 50 * time.Millisecond
	// patience is how long an answer may take.
	patience = 2 * time.Second

	question, answer = "slim-cp/ping", "slim-cp/pong"
)

// Apps are the applications at one node. The zero value has none.
type Apps struct {
	mu   sync.Mutex
	byID map[[2]uint64]*app
}

// app is one application. Its messages carry their numbers, of which 0 is not counted.
type app struct {
	*channel
	name    *dataplanepb.Name
	end     context.CancelFunc
	answers chan uint32
}

// Do takes one step of a ping at a node with the given listeners. It blocks for 10 s at most.
func (a *Apps) Do(ctx context.Context, listeners []*controllerpb.ConnectionDetails, step *slimcppb.PingStep) *slimcppb.PingResult {
	id := step.GetName().GetName().GetNameId()
	key := [2]uint64{id.GetId_0(), id.GetId_1()}
	a.mu.Lock()
	known := a.byID[key]
	a.mu.Unlock()
	switch {
	case known != nil && step.GetEnd():
		known.end()
	case known != nil && step.GetTo() != nil:
		return &slimcppb.PingResult{RoundTripsUs: known.ping(step.GetTo(), min(step.GetCount(), note.MaxPings))}
	case known != nil || step.GetEnd():
	case step.GetTo() != nil:
		return &slimcppb.PingResult{Problem: "it has closed the connection of the ping"}
	default:
		if err := a.start(ctx, listeners, key, step.GetName()); err != nil {
			return &slimcppb.PingResult{Problem: strings.ToValidUTF8(fmt.Sprintf("%.1000s", err), "?")}
		}
	}
	return &slimcppb.PingResult{}
}

// start makes an application at the first listener that takes it.
func (a *Apps) start(ctx context.Context, listeners []*controllerpb.ConnectionDetails, key [2]uint64, name *dataplanepb.Name) error {
	problems := []string{}
	for _, listener := range listeners[:min(len(listeners), maxListeners)] {
		life, end := context.WithTimeout(ctx, lifetime)
		late := time.AfterFunc(openTimeout, end)
		c, err := open(life, listener)
		if !late.Stop() {
			err = errors.New("it does not answer an application")
		}
		if err != nil {
			end()
			problems = append(problems, fmt.Sprintf("listener %s: %v", listener.GetEndpoint(), err))
			continue
		}
		made := &app{channel: c, name: name, end: end, answers: make(chan uint32, 2*note.MaxPings)}
		a.mu.Lock()
		defer a.mu.Unlock()
		if len(a.byID) >= maxApps {
			end()
			return fmt.Errorf("%d other pings are under way", maxApps)
		} else if a.byID == nil {
			a.byID = map[[2]uint64]*app{}
		}
		a.byID[key] = made
		go func() {
			made.serve()
			a.mu.Lock()
			defer a.mu.Unlock()
			delete(a.byID, key)
		}()
		return nil
	}
	if len(problems) == 0 {
		return errors.New("it has no listener for applications")
	}
	return errors.New(strings.Join(problems, "; "))
}

// serve announces the name and answers until the channel ends. The node then withdraws the name.
func (a *app) serve() {
	defer a.end()
	// A node drops an announcement whose id it has passed to a peer before. The instance id ends at random.
	a.send(&wire.Message{Subscribe: &wire.Subscribe{Header: a.header(a.name, a.name), Id: a.name.GetName().GetNameId().GetId_1() | 1}})
	for m := new(wire.Message); a.stream.RecvMsg(m) == nil; {
		header, number := m.GetPublish().GetHeader(), m.GetPublish().GetSession().GetMessageId()
		switch kind := m.GetPublish().GetContent().GetPayload().GetType(); {
		case header.GetError():
		case kind == question:
			a.publish(header.GetSource(), answer, number)
		case kind == answer && len(a.answers) < cap(a.answers):
			a.answers <- number
		}
	}
}

func (a *app) publish(to *dataplanepb.Name, kind string, number uint32) {
	const pointToPoint, plainMessage = 1, 1
	a.send(&wire.Message{Publish: &wire.Publish{
		Header: a.header(a.name, to), Session: &wire.Session{Type: pointToPoint, MessageType: plainMessage, MessageId: number},
		Content: &wire.Content{Payload: &wire.Payload{Type: kind}},
	}})
}

// ping returns the round trips of the messages that are answered, in microseconds.
//
// A gateway has confirmed its route a moment before its siblings have theirs. So message 0 is
// repeated until it is answered, or for the time of one answer, and the count begins after that.
func (a *app) ping(to *dataplanepb.Name, count uint32) (trips []uint32) {
	ticks := time.NewTicker(interval)
	defer ticks.Stop()
	sentAt, last, warm, until := map[uint32]time.Time{}, uint32(0), false, time.Now().Add(patience)
	for last < count || len(sentAt) > 0 && time.Now().Before(until) {
		select {
		case number := <-a.answers:
			if at, ok := sentAt[number]; ok {
				trips = append(trips, uint32(time.Since(at).Microseconds())) //nolint:gosec // It is seconds at most.
				delete(sentAt, number)
			}
			warm = true
		case now := <-ticks.C:
			if warm = warm || now.After(until); !warm {
				a.publish(to, question, 0)
			} else if last < count {
				last++
				sentAt[last], until = time.Now(), now.Add(patience)
				a.publish(to, question, last)
			}
		}
	}
	return trips
}
