package fsm

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

func limitedMesh(limits *slimcppb.Limits) *slimcppb.Command {
	command := mesh()
	command.GetSetFleetConfig().Config.Limits = limits
	return command
}

// A name gets in exactly if its node and its group have room, whatever others announce. The
// ids are neighbours in the order of the index.
func TestLimitsOfNames(t *testing.T) {
	suite.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		const perNode, perGroup = 2, 3
		h := newHistoryOf(t, SchemaVersion)
		h.must(limitedMesh(&slimcppb.Limits{NamesPerNode: perNode, NamesPerGroup: perGroup}))
		nodes := [][2]string{{"a", "n"}, {"a", "n1"}, {"a.", "n"}, {"a0", "n"}, {"", "a"}, {"", "a0"}}
		sessions, ofNode, ofGroup := map[[2]string]SessionName{}, map[[2]string][]Name{}, map[string]int{}
		for _, node := range nodes {
			sessions[node] = h.register(node[0], node[1])
		}
		for step := range 25 {
			node := rapid.SampledFrom(nodes).Draw(t, "node")
			if names := ofNode[node]; len(names) > 0 && rapid.IntRange(0, 3).Draw(t, "withdraw") == 3 {
				h.withdraw(sessions[node], names[0])
				ofNode[node] = names[1:]
				ofGroup[node[0]]--
				continue
			}
			name := appName("app", byte(step))
			h.announce(sessions[node], name)
			fits := len(ofNode[node]) < perNode && (node[0] == "" || ofGroup[node[0]] < perGroup)
			if h.view().Announces(NodeID(node[0], node[1]), name) != fits {
				t.Fatalf("%v has %d names and its group %d: kept out: %v", node, len(ofNode[node]), ofGroup[node[0]], fits)
			}
			if fits {
				ofNode[node] = append(ofNode[node], name)
				ofGroup[node[0]]++
			}
		}
	})
}

func TestLimitsOfRegistrations(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.must(limitedMesh(&slimcppb.Limits{Groups: 2, SessionsPerGroup: 2, SessionsPerNode: 2}))
	waits := func(group, node string, limit Limit) {
		t.Helper()
		err := h.apply(registerCommand(h.sessionName(), group, node, ""))[0].Err
		if !errors.Is(err, ErrOverLimit) || !strings.HasSuffix(err.Error(), "."+string(limit)) {
			t.Errorf("%s/%s: %v, want %s", group, node, err, limit)
		}
	}
	h.register("", "ungrouped")
	h.register("a", "1")
	b := h.register("b", "1")
	waits("c", "1", LimitGroups)
	h.register("a", "2")
	waits("a", "3", LimitSessionsPerGroup)
	h.register("a", "2") // it reconnects before its first stream is known to have ended
	waits("a", "2", LimitSessionsPerNode)

	h.depart("b/1", b)
	h.register("c", "1")
	waits("b", "1", LimitGroups)
	resumed := registerCommand(h.sessionName(), "d", "1", "") // as after a restore
	resumed.GetRegisterNode().Resumed = true
	h.must(resumed)
	if view, err := h.restoredFrom(snapshotBytes(t, h.store), nil); err != nil || !view.GroupsFull() {
		t.Errorf("a snapshot does not count the groups: %v", err)
	}
}

func TestLimitOfLinks(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	wantLinks := func(limit uint32, want int) {
		t.Helper()
		h.must(limitedMesh(&slimcppb.Limits{Links: limit}))
		h.must(makeLinksCommand())
		if h.check(); h.view().pairs.len() != want || h.view().UnlinkedGroups() != 0 {
			t.Errorf("limit %d: %d links, want %d", limit, h.view().pairs.len(), want)
		}
	}
	wantLinks(3, 0)
	first := h.register("a", "1")
	for _, group := range []string{"b", "c", "d", "e"} {
		h.register(group, "1")
	}
	wantLinks(3, 3)
	h.depart("a/1", first)
	wantLinks(3, 3) // other pairs take the room
	wantLinks(5, 5)
	wantLinks(1, 5) // a limit removes nothing
}

// One command fills the room, skips a pair, and frees the room again.
func TestLimitOfLinksReachedInPassing(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	for _, group := range []string{"a", "b", "c", "x", "y", "z"} {
		h.register(group, "1")
	}
	for _, pairs := range [][][2]string{{{"x", "y"}, {"y", "z"}}, {{"a", "b"}, {"a", "c"}}} {
		command := topologyCommand(linksSegment(DefaultSegment, pairs...))
		command.GetSetFleetConfig().Config.Limits = &slimcppb.Limits{Links: 3}
		h.must(command)
		if h.must(makeLinksCommand()); h.view().pairs.len() != 2 {
			t.Errorf("%d links for %v", h.view().pairs.len(), pairs)
		}
	}
}

func TestLimitsWaitForTheUpgrade(t *testing.T) {
	h := newHistoryOf(t, 2)
	h.must(limitedMesh(&slimcppb.Limits{Groups: 1, NamesPerNode: 1}))
	h.register("a", "1")
	h.announce(h.register("b", "1"), appName("x", 1), appName("y", 1))
	if names := slices.Collect(h.view().NamesOf("b/1")); len(names) != 2 {
		t.Errorf("an older replica would have other names than %v", names)
	}
}

func TestLimitsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/config.md")
	if err != nil {
		t.Fatal(err)
	}
	view := newHistoryOf(t, SchemaVersion).view()
	for _, limit := range []Limit{LimitGroups, LimitLinks, LimitSessionsPerGroup, LimitSessionsPerNode, LimitNamesPerNode, LimitNamesPerGroup} {
		if row := fmt.Sprintf("| `limits.%s` | %d |", limit, view.Max(limit)); !strings.Contains(string(page), row) {
			t.Errorf("docs/config.md has no %s", row)
		}
	}
}
