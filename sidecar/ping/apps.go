package ping

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/southbound/redact"
)

const (
	// lifetime is how long a ping application runs at most, so that its name does not stay behind if
	// the leader is lost.
	lifetime = 30 * time.Second
	// maxApps bounds the applications at one node, and maxListeners the listeners that are tried.
	maxApps, maxListeners = 16, 4
	openTimeout           = 2 * time.Second
	pingInterval          = 50 * time.Millisecond
	// replyTimeout is how long the reply to a ping may take.
	replyTimeout = 2 * time.Second

	kindPing, kindPong = "slim-cp/ping", "slim-cp/pong"
)

// Apps is the set of ping applications at one node. The zero value is empty.
type Apps struct {
	// Open, if set, connects to the node instead of dialling its listeners.
	Open Opener

	mu           sync.Mutex
	byInstanceID map[[2]uint64]*app
}

// app is one ping application. Its messages are numbered; number 0 is a warm-up, and is not counted.
type app struct {
	port         Port
	name         *dataplanepb.Name
	cancel       context.CancelFunc
	replyNumbers chan uint32
}

// RunStep carries out one step of a ping at a node with the given listeners: it starts an application,
// sends pings, or ends it. It blocks for 10 s at most.
func (a *Apps) RunStep(ctx context.Context, listeners []*controllerpb.ConnectionDetails, step *slimcppb.PingStep) *slimcppb.PingResult {
	id := step.GetName().GetName().GetNameId()
	key := [2]uint64{id.GetId_0(), id.GetId_1()}
	a.mu.Lock()
	known := a.byInstanceID[key]
	a.mu.Unlock()
	switch {
	case known != nil && step.GetEnd():
		known.cancel()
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

// start connects a new application to the first listener that accepts it.
func (a *Apps) start(ctx context.Context, listeners []*controllerpb.ConnectionDetails, key [2]uint64, name *dataplanepb.Name) error {
	if a.Open != nil {
		life, end := context.WithTimeout(ctx, lifetime)
		return a.add(key, name, a.Open(life), end)
	}
	problems := []string{}
	for _, listener := range listeners[:min(len(listeners), maxListeners)] {
		life, end := context.WithTimeout(ctx, lifetime)
		late := time.AfterFunc(openTimeout, end)
		c, err := openNodeStream(life, listener)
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

// add registers an application, and serves it in the background until its connection to the node ends.
func (a *Apps) add(key [2]uint64, name *dataplanepb.Name, port Port, end context.CancelFunc) error {
	made := &app{port: port, name: name, cancel: end, replyNumbers: make(chan uint32, 2*note.MaxPings)}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.byInstanceID) >= maxApps {
		end()
		return fmt.Errorf("%d other pings are under way", maxApps)
	} else if a.byInstanceID == nil {
		a.byInstanceID = map[[2]uint64]*app{}
	}
	a.byInstanceID[key] = made
	go func() {
		port.Serve(name, made.handleMessage)
		end()
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.byInstanceID, key)
	}()
	return nil
}

func (a *app) handleMessage(m Message) {
	switch {
	case m.Kind == kindPing:
		a.publish(m.From, kindPong, m.Number)
	case m.Kind == kindPong && len(a.replyNumbers) < cap(a.replyNumbers):
		a.replyNumbers <- m.Number
	}
}

func (a *app) publish(to *dataplanepb.Name, kind string, number uint32) {
	a.port.Send(Message{From: a.name, To: to, Kind: kind, Number: number})
}

// ping sends count pings, and returns the round-trip times of those that are answered, in microseconds.
//
// The routes may not be complete yet, since a gateway acknowledges its route a moment before its peers
// have theirs. So a warm-up message is first repeated until it is answered, for at most replyTimeout.
func (a *app) ping(to *dataplanepb.Name, count uint32) (trips []uint32) {
	ticks := time.NewTicker(pingInterval)
	defer ticks.Stop()
	sentAt, last, warm, until := map[uint32]time.Time{}, uint32(0), false, time.Now().Add(replyTimeout)
	for last < count || len(sentAt) > 0 && time.Now().Before(until) {
		select {
		case number := <-a.replyNumbers:
			if at, ok := sentAt[number]; ok {
				trips = append(trips, uint32(time.Since(at).Microseconds())) //nolint:gosec // It is seconds at most.
				delete(sentAt, number)
			}
			warm = true
		case now := <-ticks.C:
			if warm = warm || now.After(until); !warm {
				a.publish(to, kindPing, 0)
			} else if last < count {
				last++
				sentAt[last], until = time.Now(), now.Add(replyTimeout)
				a.publish(to, kindPing, last)
			}
		}
	}
	return trips
}
