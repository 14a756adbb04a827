package dataplane

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// siblings is a group a whose nodes each have one application, named as the node.
type siblings struct {
	*wiring
	ids []string
}

func newSiblings(t *testing.T, static bool, ids ...string) siblings {
	s := siblings{newWiring(t), ids}
	s.network.stalePeerRoutes = true
	for _, id := range ids {
		s.add("a/"+id, NodeOptions{StaticPeers: static})
		s.datapath("a/" + id).AttachName(appOf(id))
	}
	return s
}

func appOf(id string) *dataplanepb.Name { return InstanceName("org", "a", id) }

func (s siblings) restart(ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		d := s.datapath("a/" + id)
		d.Stop()
		if err := d.Start(s.diaries[d.fullID]); err != nil {
			s.t.Fatal(err)
		}
		d.AttachName(appOf(id))
	}
}

// wantLost names the pairs whose messages do not all arrive. Share and Deliver must agree on them.
func (s siblings) wantLost(want string) {
	s.t.Helper()
	var lost []string
	for _, from := range s.ids {
		for _, to := range s.ids {
			share := s.network.Share("a/"+from, appOf(to))
			if arrived := s.deliver("a/"+from, appOf(to)).Arrived["a/"+to]; float64(arrived) != share {
				s.t.Errorf("%s>%s: a share of %v, but %d arrivals", from, to, share, arrived)
			}
			if share < 1 {
				lost = append(lost, from+">"+to)
			}
		}
	}
	if got := strings.Join(lost, " "); got != want {
		s.t.Errorf("lost %q, want %q", got, want)
	}
}

// wantListed compares the routes to peers in a node's list, as NAME@PEER.
func (s siblings) wantListed(id string, want ...string) {
	s.t.Helper()
	var got []string
	for _, e := range s.datapath("a/" + id).Table() {
		for _, c := range e.Connections {
			if c.Type == peer {
				got = append(got, third(e.Name)+"@"+c.Peer)
			}
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Errorf("%s lists %q, want %q", id, got, want)
	}
}

func TestStaticPeersRestartInOneOrderOnly(t *testing.T) {
	s := newSiblings(t, true, "1", "2", "3")
	s.wantLost("")
	s.restart("3", "2", "1")
	s.wantLost("1>2 1>3 2>3")
	s.datapath("a/3").AttachName(bob)
	s.wantListed("1")
	s.wantListed("2", "1@1")
	s.restart("1", "2", "3")
	s.wantLost("")
	s.wantListed("1", "2@2", "3@3")
}

func TestDiscoveredPeersRestartInAnyOrder(t *testing.T) {
	s := newSiblings(t, false, "1", "2", "3")
	s.restart("3", "2", "1")
	s.wantLost("")
	s.datapath("a/3").Stop()
	s.wantListed("1", "2@2")
}

func TestRoutesToADeadStaticPeerStay(t *testing.T) {
	s := newSiblings(t, true, "1", "2", "3")
	s.add("b/1", NodeOptions{})
	s.datapath("b/1").AttachName(bob)
	s.route("a/3", s.link("a/3", "b/1"), bob)
	s.datapath("a/3").Stop()
	s.wantDiary("a/1", "+1")
	s.route("a/2", s.link("a/2", "b/1"), bob)
	for _, when := range []string{"dead", "back"} {
		s.wantListed("1", "2@2", "3@3", "bob@2", "bob@3")
		if share := s.network.Share("a/1", bob); share != 0.5 {
			t.Errorf("the old gateway is %s: a share of %v arrives, want half", when, share)
		}
		s.restart("3")
	}
	s.wantLost("")
	s.datapath("a/1").Stop()
	s.wantListed("2", "3@3", "bob@3") // the routes to a lower id go
}

func TestACutBetweenSiblingsOutlastsItsRepair(t *testing.T) {
	for _, static := range []bool{true, false} {
		s := newSiblings(t, static, "1", "2")
		s.network.CutPeers("a/2", "a/1", true)
		s.wantLost("1>2 2>1")
		s.wantListed("1", "2@2")
		s.wantListed("2")
		s.network.CutPeers("a/1", "a/2", false)
		s.wantLost("")
		s.datapath("a/2").AttachName(bob)
		s.wantArrived("a/1", bob, "")
		s.restart("1", "2")
		s.datapath("a/2").AttachName(bob)
		s.wantArrived("a/1", bob, "a/2:1")
	}
}

func TestAStaleRouteEndsWithThePeerThatKeepsIt(t *testing.T) {
	s := newSiblings(t, false, "1", "2", "3")
	s.add("b/1", NodeOptions{})
	old := s.link("a/3", "b/1")
	s.route("a/3", old, bob)
	s.route("a/2", s.link("a/2", "b/1"), bob)
	s.network.Break(old)
	s.wantListed("1", "2@2", "3@3", "bob@2", "bob@3")
	s.restart("1")
	s.wantListed("1", "2@2", "3@3", "bob@2")
}

// A node tells its peers of the first and the last application of a name, and of its first and last route.
func TestPeersDeleteARouteByTheIDOfItsSubscription(t *testing.T) {
	const plain, pinned = 1, 2 // These are the ids of two routes.
	marked := proto.CloneOf(bob)
	marked.StrName.StrComponent_2 += " (pinned)"
	texts := map[uint64]*dataplanepb.Name{plain: bob, pinned: marked}
	for steps, stays := range map[string]bool{
		"join set-plain leave delete-plain":                               false,
		"set-plain join delete-plain leave":                               false,
		"set-plain join set-pinned delete-plain leave delete-pinned":      true,
		"set-plain join delete-plain set-pinned leave delete-pinned":      false,
		"set-plain join set-pinned delete-plain meet leave delete-pinned": false,
		"join join leave leave":                                           true,
		"join join abandon abandon":                                       false,
		"set-plain join abandon delete-plain":                             true,
		"set-plain break":                                                 false,
		"set-plain join leave break":                                      true,
		"set-plain join break leave":                                      true,
		"set-plain join delete-plain set-pinned leave break":              true,
		"set-plain set-pinned delete-plain delete-pinned set-plain break": true,
		"set-plain set-pinned delete-pinned delete-plain join leave":      false,
	} {
		t.Run(steps, func(t *testing.T) {
			s := newSiblings(t, false, "1", "2")
			s.add("b/1", NodeOptions{})
			d, link := s.datapath("a/1"), s.link("a/1", "b/1")
			over, _ := d.Lookup(link)
			change := func(do func(uint64, *dataplanepb.Name, uint64) error, id uint64) func() {
				return func() {
					if err := do(over.ID, texts[id], id); err != nil {
						t.Fatal(err)
					}
				}
			}
			do := map[string]func(){
				"set-plain": change(d.Subscribe, plain), "delete-plain": change(d.Unsubscribe, plain),
				"set-pinned": change(d.Subscribe, pinned), "delete-pinned": change(d.Unsubscribe, pinned),
				"join": func() { d.AttachName(bob) }, "leave": func() { d.DetachName(bob) }, "abandon": func() { d.detachApp(bob, true) },
				"break": func() { s.network.Break(link) }, "meet": func() { s.restart("2") },
			}
			for step := range strings.FieldsSeq(steps) {
				do[step]()
			}
			if stays {
				s.wantListed("2", "1@1", "bob@1")
			} else {
				s.wantListed("2", "1@1")
			}
		})
	}
}
