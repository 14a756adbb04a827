package reconciler

import (
	"strconv"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The link has only one end when the first name is announced, so no node forwards it. The cache
// must not keep that result.
func TestTheForwarderCacheIsResetWhenALinkChanges(t *testing.T) {
	lag(t, func(l *lagging) {
		l.dialled()
		l.change(1, &slimcppb.NameChange{})
		l.catchUp()
		l.claim(2)
		l.catchUp()
		l.setRoutes()
		link, _ := l.pair()
		l.changeSecond(3, false)
		l.catchUp()
		l.expect(1, link.SourceNode, setsRoutes, "the route is set")
	})
}

// Nodes choose which groups announce a name, and in which order.
func TestTheForwarderCacheIsBounded(t *testing.T) {
	view, cache := failingPair(t, "n1").View(), forwarderCache{}
	groups := make([]string, 1000)
	for i := range 3 * maxCachedForwarders / len(groups) {
		groups[0] = strconv.Itoa(i)
		cache.forwarders(view, view.ClassAlone(fsm.Name{}, groups))
		if held := len(cache.byClass) * len(groups); held == 0 || held > maxCachedForwarders+len(groups) {
			t.Fatalf("the cache holds %d group names", held)
		}
	}
}

func TestTheForwarderCacheIsResetWhenNodesOrTreesChange(t *testing.T) {
	for what, changes := range map[string]fsm.Changes{
		"nodes": {Nodes: []string{"a/n1"}}, "trees": {Trees: true}, "all": {All: true},
	} {
		lag(t, func(l *lagging) {
			l.routed()
			l.forwarders.forwarders(l.view(), l.view().ClassAlone(fsm.Name{}, []string{"b"}))
			l.dispatchChanges(changes, l.view())
			if len(l.forwarders.byClass) > 0 {
				t.Errorf("%s: the forwarders are remembered", what)
			}
		})
	}
}
