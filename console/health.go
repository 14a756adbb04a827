package console

import (
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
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
	health func() *diagnose.Health
}

// withDiagnosis judges a view at the time of its own clock, which is at most a few seconds old while
// there is a leader.
func withDiagnosis(view *fsm.View) *diagnosed {
	return &diagnosed{view, sync.OnceValue(func() *diagnose.Health {
		return diagnose.Faults(diagnose.Input{View: view, Now: view.Clock()}).Health()
	})}
}

// latest returns the present view with its diagnosis. The queries of a page come together, and share one.
// The caller has the turn for the state.
func (api *API) latest() *diagnosed {
	if view := api.store.View(); api.diagnosed == nil || api.diagnosed.View != view {
		api.diagnosed = withDiagnosis(view)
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
