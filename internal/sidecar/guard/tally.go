package guard

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// A refusal is shown for shownFor.
	shownFor = 10 * time.Minute
	// examplePeriod keeps a flood from costing more than messages that pass.
	examplePeriod = time.Second
	// keptFor is how long a counter outlasts its last refusal, so that those of former tenants go.
	keptFor = 24 * time.Hour
)

// tally counts refusals. Nothing that a tenant chooses is part of a counter's key.
type tally struct {
	log hclog.Logger

	mu       sync.Mutex
	counters map[counterKey]*counter
	listings map[string]*listing // by tenant
}

func newTally(log hclog.Logger) *tally {
	return &tally{log: log, counters: map[counterKey]*counter{}, listings: map[string]*listing{}}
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

func (t *tally) add(key counterKey, name Hashes, example func() string) {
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
	if t.listings[key.tenant] == nil {
		t.listings[key.tenant] = newListing()
	}
	if isNew, full := t.listings[key.tenant].add(refusedService{key.reason, name}); isNew {
		fields := []any{"tenant", key.tenant, "reason", key.reason, "refused", key.enforced, "count", c.count, "example", example()}
		if full != "" {
			fields = append(fields, "list_full", full)
		}
		t.log.Info("a tenant sends what the rules do not allow", fields...)
	}
}

// forgetExamples shows no refusal of the past any more, and has each service logged anew. The counts stay, as
// those of metrics must.
func (t *tally) forgetExamples() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.listings)
	for _, c := range t.counters {
		c.example = ""
	}
}

func (t *tally) report() (all []*slimcppb.GuardRefusals) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, c := range t.counters {
		switch age := time.Since(c.exampleAt); {
		case age > keptFor:
			delete(t.counters, key)
			delete(t.listings, key.tenant)
			continue
		case age > shownFor:
			c.example = ""
		}
		all = append(all, &slimcppb.GuardRefusals{Tenant: key.tenant, Reason: key.reason, Enforced: key.enforced, Count: c.count, Example: c.example})
	}
	slices.SortFunc(all, note.CompareRefusals)
	return all
}
