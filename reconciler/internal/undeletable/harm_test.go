package undeletable_test

import (
	"strconv"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
	"github.com/slim-cp/slim-cp/reconciler/internal/undeletable"
)

// endedName returns the key of a name that nobody announces, of a service without instances.
func endedName(number int) fsm.NameKey {
	return fsm.Name{C0: "org", C1: "ns", C2: "ended-" + strconv.Itoa(number), ID: fsm.NoInstance}.Key()
}

func TestTheRouteOfAnEndedNameMisleadsOverALinkThatTheStateLacks(t *testing.T) {
	log, link := statetest.NewLinked(t, nil)
	view := log.View()
	for linkID, want := range map[string]bool{link.ID: false, "purged": true} {
		route := mirror.Key{LinkID: linkID, Name: endedName(0)}
		if got := undeletable.Misleads(view, view.ForwardingLinks("a/n1"), route); got != want {
			t.Errorf("the route over link %s misleads: %t, want %t", linkID, got, want)
		}
	}
}

func TestALinkIsCrowdedOnlyBeyondTheHarmlessRoutes(t *testing.T) {
	log, link := statetest.NewLinked(t, nil)
	for count, want := range map[int]string{undeletable.MaxHarmlessRoutes - 1: "", undeletable.MaxHarmlessRoutes: link.ID} {
		m := mirror.New()
		for i := range count {
			m.RecordRefusedDeletion(mirror.Key{LinkID: link.ID, Name: endedName(i)})
		}
		if got := undeletable.CrowdedLink(log.View(), m); got != want {
			t.Errorf("with %d routes the crowded link is %q, want %q", count, got, want)
		}
	}
}

// A hub's routes are spread over its links, so that a new link would remove only a small part of them.
func TestAHubKeepsTwiceAsManyRoutesIfNoLinkHasAThousand(t *testing.T) {
	sites := []string{"s0", "s1", "s2", "s3", "s4", "s5", "s6", "s7", "s8", "s9"}
	log := statetest.New(t, nil, &slimcppb.Adjacency{Group: "hub", Neighbors: sites})
	for _, group := range append([]string{"hub"}, sites...) {
		details := []*slimcppb.ConnectionDetail{{ExternalEndpoint: new(group + ":1")}}
		log.MustApply(&slimcppb.RegisterNode{Session: statetest.Session(group + "/n"), Group: group, Node: "n", Details: details})
	}
	view := log.View()
	for perLink, want := range map[int]bool{799: false, 800: true} {
		m := mirror.New()
		for _, site := range sites {
			link, _ := view.LinkBetween("hub", site)
			for i := range perLink {
				m.RecordRefusedDeletion(mirror.Key{LinkID: link.ID, Name: endedName(i)})
			}
		}
		if got := undeletable.CrowdedLink(view, m); (got != "") != want {
			t.Errorf("with %d routes over each link the crowded link is %q", perLink, got)
		}
	}
}
