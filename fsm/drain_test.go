package fsm

import (
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func drainCommand(id string, drained bool) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_DrainNode{DrainNode: &slimcppb.DrainNode{NodeId: id, Drained: drained}}}
}

func moveCommand(id string, link *Link) *slimcppb.Command {
	move := &slimcppb.MoveLink{NodeId: id, LinkId: link.ID, Revision: link.SourceRevision}
	return &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_MoveLink{MoveLink: move}}
}

func forgetNodeCommand(id string) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_ForgetNode{ForgetNode: &slimcppb.ForgetNode{NodeId: id}}}
}

func forgetGroupCommand(group string) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_ForgetGroup{ForgetGroup: &slimcppb.ForgetGroup{Group: group}}}
}

func markCommand(id, failure string) *slimcppb.Command {
	mark := &slimcppb.MarkReplica{ReplicaId: id, Failure: failure}
	return &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_MarkReplica{MarkReplica: mark}}
}

func drainable(t tester) *history {
	h := newHistoryOf(t, flowSchema)
	h.must(mesh())
	return h
}

// offer registers a node with an external endpoint, or without one.
func (h *history) offer(group, node, external string) {
	h.must(registerCommand(h.sessionName(), group, node, external))
}

func TestWhereALinkOfADrainedNodeGoes(t *testing.T) {
	for name, c := range map[string]struct {
		own, sibling, peer string // external endpoints; a/1 is dialled if it has one
		want               string
		obstacle           Obstacle
	}{
		"a sibling dials":               {peer: "b:1", want: "a/2|b/1"},
		"a sibling is dialled":          {own: "a1:1", sibling: "a2:1", peer: "b:1", want: "b/1|a/2"},
		"the direction turns":           {own: "a1:1", peer: "b:1", want: "a/2|b/1"},
		"it turns for a shared address": {own: "a:1", sibling: "a:1", peer: "b:1", want: "a/2|b/1"},
		"a shared address":              {own: "a:1", sibling: "a:1", obstacle: SharedAddress},
		"nobody else can be dialled":    {own: "a1:1", obstacle: NoEndpoint},
	} {
		t.Run(name, func(t *testing.T) {
			h := drainable(t)
			h.offer("a", "1", c.own)
			h.offer("b", "1", c.peer)
			h.stand()
			h.must(drainCommand("a/1", true))
			link := h.between("a", "b")
			equal(t, "obstacle without a sibling", h.view().Obstacle(link, h.node("a/1")), NoSibling)
			h.offer("a", "2", c.sibling)
			equal(t, "obstacle", h.view().Obstacle(link, h.node("a/1")), c.obstacle)
			if c.obstacle != NoObstacle {
				h.refuse(moveCommand("a/1", link), ErrStale)
				return
			}
			moved := h.link(h.must(moveCommand("a/1", link)).LinkID)
			equal(t, "ends", Attempt(moved.SourceNode, moved.EndpointNode), c.want)
			h.refuse(moveCommand("a/1", link), ErrStale)
			h.check()
		})
	}
}

func TestDrainedNodeIsAGatewayOnlyWithoutASibling(t *testing.T) {
	h := drainable(t)
	first := h.register("a", "1")
	h.must(drainCommand("a/1", true))
	second, third := h.register("a", "2"), h.register("a", "3")
	h.lose(first)
	h.register("a", "1")
	peers := []string{"b", "c", "d", "e", "f", "g", "h", "i"}
	for _, peer := range peers {
		h.register(peer, "1")
	}
	h.stand()
	h.depart("a/2", second)
	equal(t, "links beside a sibling", len(h.view().GatewayLinks(h.node("a/1"))), 0)
	h.depart("a/3", third)
	equal(t, "links of the last node", len(h.view().GatewayLinks(h.node("a/1"))), len(peers))
}

func TestLinkDoesNotGoToAndFroBetweenDrainedNodes(t *testing.T) {
	h := drainable(t)
	h.offer("a", "1", "a:1")
	h.offer("b", "1", "b:1")
	for _, group := range []string{"a", "b"} {
		h.must(drainCommand(group+"/1", true))
		h.offer(group, "2", "")
	}
	link := h.between("a", "b")
	moved := h.link(h.must(moveCommand(link.EndpointNode, link)).LinkID)
	equal(t, "obstacle at the other end", h.view().Obstacle(moved, h.node(moved.EndpointNode)), NoEndpoint)
}

func TestLinkStaysIfTheSiblingsAddressLeadsBack(t *testing.T) {
	h := drainable(t)
	h.register("a", "1")
	h.offer("b", "1", "")
	h.register("a", "2")
	h.stand()
	h.must(drainCommand("a/1", true))
	moved := h.must(moveCommand("a/1", h.between("a", "b"))).LinkID
	h.claim(h.commandSession("a/1"), moved, "arrived")
	equal(t, "obstacle", h.view().Obstacle(h.link(moved), h.node("a/1")), SharedAddress)
}

// moveOfALink drains a/1, whose link to group b a sibling can take.
func moveOfALink(t *testing.T) (*history, *slimcppb.Command) {
	t.Helper()
	h := drainable(t)
	h.offer("a", "1", "")
	h.offer("b", "1", "b:1")
	h.offer("a", "2", "")
	h.stand()
	h.must(drainCommand("a/1", true))
	return h, moveCommand("a/1", h.between("a", "b"))
}

func TestMoveOfAnEarlierRevisionIsStale(t *testing.T) {
	h, move := moveOfALink(t)
	h.offer("a", "1", "") // the node dials its link anew
	h.refuse(move, ErrStale)
	h.must(moveCommand("a/1", h.between("a", "b")))
}

func TestDrainDoesNotWaitForALinkThatNobodyCanMake(t *testing.T) {
	h, move := moveOfALink(t)
	moved := h.link(h.must(move).LinkID)
	_, waits := h.view().Moving(h.node("a/1"))
	equal(t, "waits for a pending link", waits, true)
	h.exhaust(moved)
	_, waits = h.view().Moving(h.node("a/1"))
	equal(t, "waits for an exhausted link", waits, false)
}

func TestDrainOutlivesTheNode(t *testing.T) {
	expire := &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_ExpireNodes{ExpireNodes: &slimcppb.ExpireNodes{NodeIds: []string{"a/1"}}}}
	for name, end := range map[string]func(*history, SessionName){
		"departs":         func(h *history, s SessionName) { h.depart("a/1", s); h.must(expire) },
		"leaves":          func(h *history, s SessionName) { h.deregister(s); h.must(leftCommand("a/1")) },
		"returns at once": func(h *history, s SessionName) { h.deregister(s) },
	} {
		h := drainable(t)
		session := h.register("a", "1")
		h.must(drainCommand("a/1", true))
		end(h, session)
		h.check()
		h.reopen()
		h.register("a", "1")
		equal(t, "the mark of a node that "+name, h.node("a/1").Drained(), true)
		h.must(drainCommand("a/1", false))
		equal(t, "the mark after undrain", h.node("a/1").Drained(), false)
	}
}

func TestForget(t *testing.T) {
	h := newHistoryOf(t, flowSchema)
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_AddEdge{AddEdge: &slimcppb.AddEdge{Segment: DefaultSegment, GroupA: "a", GroupB: "b"}}})
	first, _, second := h.register("a", "1"), h.register("b", "1"), h.register("a", "2")
	h.stand()
	h.announce(first, appName("x", 1))
	h.refuse(forgetNodeCommand("a/1"), ErrConnected)
	h.refuse(forgetNodeCommand("a/3"), ErrUnknownNode)
	h.lose(first)
	h.refuse(forgetGroupCommand("a"), ErrConnected)
	h.refuse(forgetGroupCommand("c"), ErrUnknownGroup)
	h.must(forgetNodeCommand("a/1"))
	equal(t, "names", h.view().NameCount(), 0)
	equal(t, "links of the sibling", len(h.view().GatewayLinks(h.node("a/2"))), 1)
	h.lose(second)
	h.must(forgetGroupCommand("a"))
	equal(t, "nodes", h.view().NodeCount(), 1)
	for a, b := range h.view().WantedPairs() {
		t.Errorf("%s~%s is still wanted", a, b)
	}
	h.check()
}

func TestMaintenanceNeedsItsSchema(t *testing.T) {
	h := newHistoryOf(t, flowSchema-1)
	h.lose(h.register("a", "1"))
	for _, command := range []*slimcppb.Command{
		drainCommand("a/1", true), moveCommand("a/1", &Link{}), forgetNodeCommand("a/1"), forgetGroupCommand("a"), markCommand("cp-1", "down"),
	} {
		h.refuse(command, ErrInactiveSchema)
	}
}
