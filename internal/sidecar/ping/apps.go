package ping

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/redact"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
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
	// Open, if it is set, takes the place of the node's listeners.
	Open Opener

	mu   sync.Mutex
	byID map[[2]uint64]*app
}

// app is one application. Its messages carry their numbers, of which 0 is not counted.
type app struct {
	port    Port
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
	if a.Open != nil {
		life, end := context.WithTimeout(ctx, lifetime)
		return a.add(key, name, a.Open(life), end)
	}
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
			problems = append(problems, fmt.Sprintf("listener %s: %v", redact.URL(listener.GetEndpoint()), err))
			continue
		}
		return a.add(key, name, c, end)
	}
	if len(problems) == 0 {
		return errors.New("it has no listener for applications")
	}
	return errors.New(strings.Join(problems, "; "))
}

// add runs an application until its port ends.
func (a *Apps) add(key [2]uint64, name *dataplanepb.Name, port Port, end context.CancelFunc) error {
	made := &app{port: port, name: name, end: end, answers: make(chan uint32, 2*note.MaxPings)}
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
		port.Serve(name, made.take)
		end()
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.byID, key)
	}()
	return nil
}

func (a *app) take(m Message) {
	switch {
	case m.Kind == question:
		a.publish(m.From, answer, m.Number)
	case m.Kind == answer && len(a.answers) < cap(a.answers):
		a.answers <- m.Number
	}
}

func (a *app) publish(to *dataplanepb.Name, kind string, number uint32) {
	a.port.Send(Message{From: a.name, To: to, Kind: kind, Number: number})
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
