package console

import (
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	"github.com/slim-cp/slim-cp/northbound/rows"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// health is the colour in which the console shows a group, node, link or other object. A greater value is worse.
type health = int

const (
	good health = iota
	waiting
	absent
	bad
)

var healthStates = [...]string{good: "HEALTHY", waiting: "DEGRADED", absent: rows.NoNodes, bad: "FAILING"}

// diagnosedView is a view of the state with its diagnosis, which is computed on first use.
type diagnosedView struct {
	*fsm.View
	input             diagnose.Input
	createdAt         time.Time
	health            func() *diagnose.Health
	stallLabelByGroup func() map[string]string
	hubByGroup        func() map[string]diagnose.Hub
	missingInstances  func() map[string]int
	groupRows         func() map[string]*slimcppb.GroupRow
}

// diagnosisSource builds the input that package diagnose needs for a view of the state.
// northbound.Service implements it.
type diagnosisSource interface {
	DiagnosisOf(view *fsm.View) diagnose.Input
}

// diagnosisSourceOf returns service itself if it implements diagnosisSource. Otherwise it returns a
// fallback that has no keys to decrypt secrets, and takes the time from the replicated state.
func diagnosisSourceOf(service slimcppb.ClusterServiceServer, store *fsm.Store) diagnosisSource {
	if own, ok := service.(diagnosisSource); ok {
		return own
	}
	return northbound.NewService(northbound.Options{Now: func() time.Time { return store.View().Clock() }})
}

func (api *API) withDiagnosis(view *fsm.View) *diagnosedView {
	input := api.diagnoser.DiagnosisOf(view)
	report := sync.OnceValue(func() *diagnose.Report { return diagnose.Faults(input) })
	return &diagnosedView{
		View: view, input: input, createdAt: time.Now(),
		health:            sync.OnceValue(func() *diagnose.Health { return report().Health() }),
		stallLabelByGroup: sync.OnceValue(func() map[string]string { return stallLabelsByGroup(report()) }),
		hubByGroup:        sync.OnceValue(func() map[string]diagnose.Hub { return diagnose.Hubs(view) }),
		missingInstances:  sync.OnceValue(func() map[string]int { return report().MissingInstances() }),
		groupRows:         sync.OnceValue(func() map[string]*slimcppb.GroupRow { return rows.Groups(view) }),
	}
}

// latestView returns the current view of the state with its diagnosis. A console page sends several
// queries at once, and they share one diagnosis. The diagnosis is cached for cacheTTL at most, since
// stalls begin and end without a change of the state. The caller must have acquired the semaphore that
// all queries but /cluster and /status share.
func (api *API) latestView() *diagnosedView {
	if view := api.store.View(); api.cachedView == nil || api.cachedView.View != view || time.Since(api.cachedView.createdAt) > cacheTTL {
		api.cachedView = api.withDiagnosis(view)
	}
	return api.cachedView
}

// healthOf returns the colour of an object, given its worst finding, which may be nil.
func healthOf(worst *diagnose.Finding) health {
	return [...]health{diagnose.Working: good, diagnose.Degraded: waiting, diagnose.Failing: bad}[worst.Level()]
}

func (d *diagnosedView) nodeHealth(id string) health {
	node, ok := d.Node(id)
	if !ok {
		return absent
	}
	return healthOf(d.health().Node(node))
}

// pairHealth returns the colour of the link between groups a and b. If there is no link the colour is
// absent, unless the missing link puts messages at risk.
func (d *diagnosedView) pairHealth(a, b string) health {
	worst := d.health().Link(a, b)
	if _, linked := d.LinkBetween(a, b); !linked && (worst == nil || worst.Impact == diagnose.None) {
		return absent
	}
	return healthOf(worst)
}

// nodeRow returns the state, the marks and the sidecar of a node.
func (d *diagnosedView) nodeRow(node *fsm.Node) *slimcppb.NodeRow {
	var report *slimcppb.SidecarReport
	if d.input.SidecarReportOf != nil {
		report = d.input.SidecarReportOf(node)
	}
	return rows.NodeState(node, report)
}

// groupHealth returns the colour of a group. One that can reach no other is not well, even if no finding
// is about it, as when all hubs are down.
func (d *diagnosedView) groupHealth(name string) health {
	row := d.groupRows()[name]
	switch h := healthOf(d.health().Group(name)); {
	case row.GetNodeCount() == 0:
		return absent
	case rows.IsIsolated(row):
		return max(h, waiting)
	default:
		return h
	}
}

// groupMark returns the word that stands beside the state of a connected group that is not well, or "".
func (d *diagnosedView) groupMark(name string) string {
	switch row, h := d.groupRows()[name], d.groupHealth(name); {
	case rows.IsIsolated(row):
		return "no link"
	case row.GetState() == rows.Connected && h != good:
		return strings.ToLower(healthStates[h])
	}
	return ""
}
