package console

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	"github.com/slim-cp/slim-cp/northbound"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// health is the colour of something on the map, from the best to the worst.
type health = int

const (
	good health = iota
	waiting
	absent
	bad
)

var healthStates = [...]string{good: "HEALTHY", waiting: "DEGRADED", absent: "NO_NODES", bad: "FAILING"}

// diagnosed is a view with its diagnosis, which is made when the first colour is needed.
type diagnosed struct {
	*fsm.View
	input  diagnose.Input
	at     time.Time
	health func() *diagnose.Health
	stalls func() map[string]string
	hubs   func() map[string]diagnose.Hub
}

// diagnoser is a service that says what a diagnosis needs, as northbound.Service does.
type diagnoser interface {
	DiagnosisOf(view *fsm.View) diagnose.Input
}

// diagnoserOf returns the service itself if it can be. For any other service the diagnosis has no keys, and
// goes by the state's own clock.
func diagnoserOf(service slimcppb.ClusterServiceServer, store *fsm.Store) diagnoser {
	if own, ok := service.(diagnoser); ok {
		return own
	}
	return northbound.NewService(northbound.Options{Now: func() time.Time { return store.View().Clock() }})
}

func (api *API) withDiagnosis(view *fsm.View) *diagnosed {
	input := api.diagnoser.DiagnosisOf(view)
	report := sync.OnceValue(func() *diagnose.Report { return diagnose.Faults(input) })
	return &diagnosed{
		View: view, input: input, at: time.Now(),
		health: sync.OnceValue(func() *diagnose.Health { return report().Health() }),
		stalls: sync.OnceValue(func() map[string]string { return stallsIn(report()) }),
		hubs:   sync.OnceValue(func() map[string]diagnose.Hub { return diagnose.Hubs(view) }),
	}
}

// latest returns the present view with its diagnosis. The queries of a page come together, and share one.
// It does not last as long as the view, since stalls come and go without a change of the state.
// The caller has the turn for the state.
func (api *API) latest() *diagnosed {
	if view := api.store.View(); api.diagnosed == nil || api.diagnosed.View != view || time.Since(api.diagnosed.at) > freshFor {
		api.diagnosed = api.withDiagnosis(view)
	}
	return api.diagnosed
}

// colour is that of something whose worst finding this is. It may be nil.
func colour(worst *diagnose.Finding) health {
	return [...]health{diagnose.Working: good, diagnose.Degraded: waiting, diagnose.Failing: bad}[worst.Level()]
}

func (d *diagnosed) nodeHealth(id string) health {
	node, ok := d.Node(id)
	if !ok {
		return absent
	}
	return colour(d.health().Node(node))
}

// pairHealth shows a link that does not exist as absent, unless that puts messages at risk.
func (d *diagnosed) pairHealth(a, b string) health {
	worst := d.health().Link(a, b)
	if _, linked := d.LinkBetween(a, b); !linked && (worst == nil || worst.Impact == diagnose.None) {
		return absent
	}
	return colour(worst)
}

// sidecarVersion has the words of "node list -o wide". It is empty for a node without a sidecar.
func (d *diagnosed) sidecarVersion(node *fsm.Node) string {
	var report *slimcppb.SidecarReport
	if d.input.Sidecar != nil {
		report = d.input.Sidecar(node)
	}
	return diagnose.SidecarVersion(node.HasSidecar(), report)
}
