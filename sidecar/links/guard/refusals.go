package guard

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

const (
	// exampleLifetime is how long reports include the description of a sample refused message.
	exampleLifetime = 10 * time.Minute
	// examplePeriod is how often at most a counter's description of a sample refused message is
	// replaced, so that a flood of refused messages costs no more than allowed ones.
	examplePeriod = time.Second
	// counterLifetime is how long a counter is kept after its last refusal, so that the counters of
	// former tenants are dropped.
	counterLifetime = 24 * time.Hour
)

// refusalCounter counts refusals by tenant, reason and mode. Nothing that a tenant chooses is part of a
// counter's key.
type refusalCounter struct {
	log hclog.Logger

	mu             sync.Mutex
	counters       map[counterKey]*counter
	loggedByTenant map[string]*loggedRefusals
}

func newRefusalCounter(log hclog.Logger) *refusalCounter {
	return &refusalCounter{log: log, counters: map[counterKey]*counter{}, loggedByTenant: map[string]*loggedRefusals{}}
}

type counterKey struct {
	tenant   string
	reason   reason
	enforced bool
}

type counter struct {
	count     uint64
	example   string
	exampleAt time.Time
}

func (t *refusalCounter) add(key counterKey, name NameHashes, example func() string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.counters[key]
	if c == nil {
		c = &counter{}
		t.counters[key] = c
	}
	c.count++
	if c.example == "" || time.Since(c.exampleAt) >= examplePeriod {
		c.example, c.exampleAt = example(), time.Now()
	}
	if t.loggedByTenant[key.tenant] == nil {
		t.loggedByTenant[key.tenant] = newLoggedRefusals()
	}
	if isNew, full := t.loggedByTenant[key.tenant].add(refusedService{key.reason, name}); isNew {
		fields := []any{"tenant", key.tenant, "reason", key.reason, "refused", key.enforced, "count", c.count, "example", example()}
		if full != "" {
			fields = append(fields, "list_full", full)
		}
		t.log.Info("a tenant sends what the rules do not allow", fields...)
	}
}

// forgetExamples drops the descriptions of sample refused messages, and lets each service be logged
// again. The counts stay, since metrics counters must not decrease.
func (t *refusalCounter) forgetExamples() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.loggedByTenant)
	for _, c := range t.counters {
		c.example = ""
	}
}

func (t *refusalCounter) report() (all []*slimcppb.GuardRefusals) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, c := range t.counters {
		switch age := time.Since(c.exampleAt); {
		case age > counterLifetime:
			delete(t.counters, key)
			delete(t.loggedByTenant, key.tenant)
			continue
		case age > exampleLifetime:
			c.example = ""
		}
		all = append(all, &slimcppb.GuardRefusals{Tenant: key.tenant, Reason: key.reason, Enforced: key.enforced, Count: c.count, Example: c.example})
	}
	slices.SortFunc(all, note.CompareRefusals)
	return all
}
