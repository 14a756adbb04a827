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
	// firstAnswerTimeout is how long startup waits for an agent's first response. A running agent
	// responds within milliseconds.
	firstAnswerTimeout = time.Second
	// rewatchDelay is the wait before a watch is restarted after it has ended. For other failures
	// go-spiffe has its own back-off, from 1 to 30 s.
	rewatchDelay = time.Second
)

// ErrUnavailable is wrapped by temporary errors, which the agent's next update may resolve.
var ErrUnavailable = errors.New("not known yet")

// Agents are the SPIRE agents that this process uses, one for each socket.
type Agents struct {
	logger  hclog.Logger
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	renewed chan struct{} // signalled when an agent sends new certificates or CAs

	mu        sync.Mutex
	byAddress map[string]*Agent
}

// Renewed returns a channel that is signalled when any agent sends new certificates or CAs. It supports
// only one receiver.
func (a *Agents) Renewed() <-chan struct{} { return a.renewed }

// NewAgents returns an empty set of agents. Each agent is connected on first use. Close disconnects all of them.
func NewAgents(logger hclog.Logger) *Agents {
	a := &Agents{logger: logger, renewed: make(chan struct{}, 1), byAddress: map[string]*Agent{}}
	a.ctx, a.stop = context.WithCancel(context.Background())
	return a
}

// Close closes the connections. Each agent's last update stays available.
func (a *Agents) Close() {
	a.stop()
	a.running.Wait()
}

// Agent returns the agent at a socket, unix:///PATH or tcp://IP:PORT. An empty address means the
// environment variable SPIFFE_ENDPOINT_SOCKET. The first call for a socket blocks until the agent has
// responded or failed, for at most a second. It fails only if the address is missing or invalid.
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
		agent = &Agent{address: address, renewed: a.renewed, logger: a.logger.With("agent", address), firstResult: make(chan struct{})}
		a.byAddress[address] = agent
		a.running.Go(func() { agent.watch(a.ctx, client) })
	}
	a.mu.Unlock()
	select {
	case <-agent.firstResult:
	case <-time.After(firstAnswerTimeout):
	case <-a.ctx.Done():
	}
	return agent, nil
}

// Agent caches the latest update from one SPIRE agent. It is safe for concurrent use, and its methods
// do not block.
type Agent struct {
	address string
	logger  hclog.Logger
	renewed chan<- struct{} // shared by all agents

	firstResult     chan struct{} // closed at the agent's first X.509 update or first failure
	firstResultOnce sync.Once
	x509Context     atomic.Pointer[workloadapi.X509Context]
	jwtBundles      atomic.Pointer[jwtbundle.Set]
	problem         atomic.Pointer[string] // the agent's last error; nil while it responds
	// jwtBundlesStale is true if the watch of the JWT bundles has failed since their last update, so
	// newer keys may exist.
	jwtBundlesStale atomic.Bool
}

// watch receives the agent's X.509 and JWT updates until the context ends.
func (a *Agent) watch(ctx context.Context, client *workloadapi.Client) {
	defer func() { _ = client.Close() }()
	var watching sync.WaitGroup
	for _, watch := range []func() error{
		func() error { return client.WatchX509Context(ctx, watcher{a}) },
		func() error { return client.WatchJWTBundles(ctx, watcher{a}) },
	} {
		watching.Go(func() {
			for ctx.Err() == nil {
				a.recordFailure(watch()) // go-spiffe retries most errors itself
				sleep.For(ctx, rewatchDelay)
			}
		})
	}
	watching.Wait()
}

// watcher receives an agent's updates and errors from go-spiffe.
type watcher struct{ agent *Agent }

// OnX509ContextUpdate implements workloadapi.X509ContextWatcher.
func (w watcher) OnX509ContextUpdate(answer *workloadapi.X509Context) {
	idsBefore, domainsBefore := describeIdentity(w.agent.x509Context.Swap(answer))
	w.agent.firstResultOnce.Do(func() { close(w.agent.firstResult) })
	w.agent.recordSuccess()
	sleep.Wake(w.agent.renewed)
	if ids, domains := describeIdentity(answer); ids != idsBefore || domains != domainsBefore {
		w.agent.logger.Info("identity by the SPIRE agent", "spiffe_ids", ids, "trust_domains", domains)
	}
}

// OnX509ContextWatchError implements workloadapi.X509ContextWatcher.
func (w watcher) OnX509ContextWatchError(err error) { w.agent.recordFailure(err) }

// OnJWTBundlesUpdate implements workloadapi.JWTBundleWatcher.
func (w watcher) OnJWTBundlesUpdate(keys *jwtbundle.Set) {
	w.agent.jwtBundles.Store(keys)
	w.agent.jwtBundlesStale.Store(false)
	w.agent.recordSuccess()
}

// OnJWTBundlesWatchError implements workloadapi.JWTBundleWatcher.
func (w watcher) OnJWTBundlesWatchError(err error) {
	w.agent.jwtBundlesStale.Store(true)
	w.agent.recordFailure(err)
}

// describeIdentity lists the SPIFFE ids of this process, and the trust domains that it can verify.
func describeIdentity(answer *workloadapi.X509Context) (ids, domains string) {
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

// recordSuccess clears the agent's problem, and logs its recovery.
func (a *Agent) recordSuccess() {
	if a.problem.Swap(nil) != nil {
		a.logger.Info("SPIRE agent answers again")
	}
}

// recordFailure stores the error of a failed watch. It logs only the first error of an outage.
func (a *Agent) recordFailure(err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	problem := fmt.Sprintf("%.300s", err)
	if before := a.problem.Swap(&problem); before == nil {
		a.logger.Warn("SPIRE agent does not answer: check that it runs and has an entry for this process", "error", problem)
	}
	a.firstResultOnce.Do(func() { close(a.firstResult) })
}

// Problem describes why the agent does not respond. It returns "" if the agent responds.
func (a *Agent) Problem() string {
	if problem := a.problem.Load(); problem != nil {
		return "SPIRE agent " + a.address + ": " + *problem
	}
	return ""
}

// unavailableError returns an ErrUnavailable for data that the agent has not sent.
func (a *Agent) unavailableError(what string) error {
	return fmt.Errorf("%s: %w: %s", what, ErrUnavailable, cmp.Or(a.Problem(), "SPIRE agent "+a.address+" has not told it"))
}

// resolveTrustDomains parses the names of trust domains. Without names it returns the trust domain of
// this process.
func (a *Agent) resolveTrustDomains(names []string) ([]spiffeid.TrustDomain, error) {
	if len(names) == 0 {
		answer := a.x509Context.Load()
		if answer == nil {
			return nil, a.unavailableError("trust domain of this process")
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
