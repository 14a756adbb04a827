package spire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spiffe/go-spiffe/v2/bundle/jwtbundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/workloadapi"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// firstAnswer is how long a start waits for an agent, which answers in
	// milliseconds if it is there.
	firstAnswer = time.Second
	// watchPause is the wait before an agent is asked again that ended a watch. Other
	// failures have the library's own waits, from 1 to 30 s.
	watchPause = time.Second
)

// ErrUnavailable is wrapped by errors that the next answer of an agent may end.
var ErrUnavailable = errors.New("not known yet")

// Agents are the SPIRE agents that this process uses, one for each socket.
type Agents struct {
	logger  hclog.Logger
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	renewed chan struct{} // holds a value when a certificate or an authority is new

	mu        sync.Mutex
	byAddress map[string]*Agent
}

// Renewed returns a channel that gets a value when some agent has said something new about
// certificates. It is for one reader.
func (a *Agents) Renewed() <-chan struct{} { return a.renewed }

// NewAgents returns agents of which none is asked yet. Close ends all of them.
func NewAgents(logger hclog.Logger) *Agents {
	a := &Agents{logger: logger, renewed: make(chan struct{}, 1), byAddress: map[string]*Agent{}}
	a.ctx, a.stop = context.WithCancel(context.Background())
	return a
}

// Close ends the connections. What the agents said last stays known.
func (a *Agents) Close() {
	a.stop()
	a.running.Wait()
}

// Agent returns the agent behind a socket, unix:///PATH or tcp://IP:PORT; an empty
// address is that of the environment variable SPIFFE_ENDPOINT_SOCKET. The first call for
// a socket blocks until the agent has answered or failed, a second at most. An error
// says that there cannot be an agent.
func (a *Agents) Agent(address string) (*Agent, error) {
	address = cmp.Or(address, os.Getenv(workloadapi.SocketEnv))
	if address == "" {
		return nil, fmt.Errorf("no socket of a SPIRE agent: set socket_path or %s", workloadapi.SocketEnv)
	}
	a.mu.Lock()
	agent, known := a.byAddress[address]
	if !known {
		client, err := workloadapi.New(a.ctx, workloadapi.WithAddr(address))
		if err != nil {
			a.mu.Unlock()
			return nil, fmt.Errorf("SPIRE agent's socket %q: accepted: unix:///PATH, tcp://IP:PORT: %w", address, err)
		}
		agent = &Agent{address: address, renewed: a.renewed, logger: a.logger.With("agent", address), asked: make(chan struct{})}
		a.byAddress[address] = agent
		a.running.Go(func() { agent.watch(a.ctx, client) })
	}
	a.mu.Unlock()
	select {
	case <-agent.asked:
	case <-time.After(firstAnswer):
	case <-a.ctx.Done():
	}
	return agent, nil
}

// Agent is what one SPIRE agent said last. Any goroutine may ask; nothing blocks.
type Agent struct {
	address string
	logger  hclog.Logger
	renewed chan<- struct{} // of all agents

	asked     chan struct{} // closed when it has answered or failed
	askedOnce sync.Once
	documents atomic.Pointer[workloadapi.X509Context]
	keys      atomic.Pointer[jwtbundle.Set]
	problem   atomic.Pointer[string] // why it does not answer, nil if it does
	// keysStale: the watch of the keys has failed since they were told, so there may be newer ones.
	keysStale atomic.Bool
}

// watch takes over what the agent says, until the context ends.
func (a *Agent) watch(ctx context.Context, client *workloadapi.Client) {
	defer func() { _ = client.Close() }()
	var watching sync.WaitGroup
	for _, watch := range []func() error{
		func() error { return client.WatchX509Context(ctx, watcher{a}) },
		func() error { return client.WatchJWTBundles(ctx, watcher{a}) },
	} {
		watching.Go(func() {
			for ctx.Err() == nil {
				a.failed(watch()) // it tries again by itself after most errors
				sleep.For(ctx, watchPause)
			}
		})
	}
	watching.Wait()
}

// watcher is told by the library what an agent says.
type watcher struct{ agent *Agent }

// OnX509ContextUpdate implements workloadapi.X509ContextWatcher.
func (w watcher) OnX509ContextUpdate(answer *workloadapi.X509Context) {
	idsBefore, domainsBefore := describe(w.agent.documents.Swap(answer))
	w.agent.askedOnce.Do(func() { close(w.agent.asked) })
	w.agent.answered()
	sleep.Wake(w.agent.renewed)
	if ids, domains := describe(answer); ids != idsBefore || domains != domainsBefore {
		w.agent.logger.Info("identity by the SPIRE agent", "spiffe_ids", ids, "trust_domains", domains)
	}
}

// OnX509ContextWatchError implements workloadapi.X509ContextWatcher.
func (w watcher) OnX509ContextWatchError(err error) { w.agent.failed(err) }

// OnJWTBundlesUpdate implements workloadapi.JWTBundleWatcher.
func (w watcher) OnJWTBundlesUpdate(keys *jwtbundle.Set) {
	w.agent.keys.Store(keys)
	w.agent.keysStale.Store(false)
	w.agent.answered()
}

// OnJWTBundlesWatchError implements workloadapi.JWTBundleWatcher.
func (w watcher) OnJWTBundlesWatchError(err error) {
	w.agent.keysStale.Store(true)
	w.agent.failed(err)
}

// describe names the SVIDs of this process, and the trust domains that it can verify.
func describe(answer *workloadapi.X509Context) (ids, domains string) {
	if answer == nil {
		return "", ""
	}
	var ofSVIDs, ofBundles []string
	for _, svid := range answer.SVIDs {
		ofSVIDs = append(ofSVIDs, svid.ID.String())
	}
	for _, bundle := range answer.Bundles.Bundles() {
		ofBundles = append(ofBundles, bundle.TrustDomain().Name())
	}
	slices.Sort(ofBundles)
	return strings.Join(ofSVIDs, ", "), strings.Join(ofBundles, ", ")
}

// answered notes that the agent answers.
func (a *Agent) answered() {
	if a.problem.Swap(nil) != nil {
		a.logger.Info("SPIRE agent answers again")
	}
}

// failed notes why the agent does not answer. The log says it once.
func (a *Agent) failed(err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	problem := fmt.Sprintf("%.300s", err)
	if before := a.problem.Swap(&problem); before == nil {
		a.logger.Warn("SPIRE agent does not answer: check that it runs and has an entry for this process", "error", problem)
	}
	a.askedOnce.Do(func() { close(a.asked) })
}

// Problem says why the agent does not answer, "" if it does.
func (a *Agent) Problem() string {
	if problem := a.problem.Load(); problem != nil {
		return "SPIRE agent " + a.address + ": " + *problem
	}
	return ""
}

// unavailable is the error about something that the agent has not said.
func (a *Agent) unavailable(what string) error {
	return fmt.Errorf("%s: %w: %s", what, ErrUnavailable, cmp.Or(a.Problem(), "SPIRE agent "+a.address+" has not told it"))
}

// trusted returns trust domains by their names, or that of this process if none is given.
func (a *Agent) trusted(names []string) ([]spiffeid.TrustDomain, error) {
	if len(names) == 0 {
		answer := a.documents.Load()
		if answer == nil {
			return nil, a.unavailable("trust domain of this process")
		}
		return []spiffeid.TrustDomain{answer.SVIDs[0].ID.TrustDomain()}, nil
	}
	domains := make([]spiffeid.TrustDomain, len(names))
	for i, name := range names {
		var err error
		if domains[i], err = spiffeid.TrustDomainFromString(name); err != nil {
			return nil, fmt.Errorf("trust domain %q: %w", name, err)
		}
	}
	return domains, nil
}
