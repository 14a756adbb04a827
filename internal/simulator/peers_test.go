package simulator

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
	plain, pinned := bob, pinnedText(bob)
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
			ids, lastID := map[*dataplanepb.Name]uint64{}, uint64(0)
			set := func(name *dataplanepb.Name) func() {
				return func() {
					lastID++
					ids[name] = lastID
					s.must(d.Subscribe(over.ID, name, lastID))
				}
			}
			remove := func(name *dataplanepb.Name) func() {
				return func() { s.must(d.Unsubscribe(over.ID, name, ids[name])) }
			}
			do := map[string]func(){
				"set-plain": set(plain), "delete-plain": remove(plain),
				"set-pinned": set(pinned), "delete-pinned": remove(pinned),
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

func pinnedText(name *dataplanepb.Name) *dataplanepb.Name {
	pinned := proto.CloneOf(name)
	pinned.StrName.StrComponent_2 += " (pinned)"
	return pinned
}

func (s siblings) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func TestTheFirstTextOfAServiceDecidesWhatALaterPeerLearns(t *testing.T) {
	first, second := NewName("org", "ns", "agent", 0, 1), NewName("org", "ns", "agent", 0, 2)
	for title, c := range map[string]struct {
		routes []*dataplanepb.Name
		share  float64
	}{
		"plain first":  {[]*dataplanepb.Name{first, pinnedText(second)}, 1},
		"pinned first": {[]*dataplanepb.Name{pinnedText(first), second}, 0},
	} {
		t.Run(title, func(t *testing.T) {
			s := newSiblings(t, false, "1", "2")
			s.add("b/1", NodeOptions{})
			link := s.link("a/1", "b/1")
			for _, name := range c.routes {
				s.route("a/1", link, name)
			}
			for _, name := range []*dataplanepb.Name{first, second} {
				s.datapath("b/1").AttachName(name)
				s.wantArrived("a/2", name, "b/1:1")
			}
			s.restart("2")
			for _, name := range []*dataplanepb.Name{first, second} {
				if share := s.network.Share("a/2", name); share != c.share {
					t.Errorf("%s: a share of %v arrives, want %v", FormatName(name), share, c.share)
				}
			}
		})
	}
}

func TestANewPeerGetsOneIDOfAName(t *testing.T) {
	keepsRoute := func(choice peerSync, seed uint64) bool {
		s := newSiblings(t, false, "1", "2")
		s.network.seed, s.network.peerSync = seed, choice
		s.add("b/1", NodeOptions{})
		s.datapath("b/1").AttachName(bob)
		s.datapath("a/1").AttachName(bob)
		s.route("a/1", s.link("a/1", "b/1"), bob)
		s.restart("2")
		s.datapath("a/1").DetachName(bob)
		return s.network.Share("a/2", bob) == 1
	}
	drawn := map[bool]int{}
	for seed := range uint64(20) {
		if keepsRoute(syncApplicationID, seed) || !keepsRoute(syncRouteID, seed) {
			t.Errorf("seed %d: the peer must lose its route with the application's id, and only with that", seed)
		}
		drawn[keepsRoute(syncAnyID, seed)]++
	}
	if len(drawn) != 2 {
		t.Errorf("all seeds draw the same id: %v", drawn)
	}
}
