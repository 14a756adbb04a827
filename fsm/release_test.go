package fsm

import (
	"errors"
	"slices"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func releasedCommand(id string, index uint64) *slimcppb.Command {
	return &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_Released{Released: &slimcppb.Released{NodeId: id, Index: index}}}
}

func TestFormerUsers(t *testing.T) {
	standing := Link{SourceNode: "a/1", DestNode: "b/1", Status: LinkApplied}
	for name, c := range map[string]struct {
		change func(*Link)
		want   []string
	}{
		"dialled again":   {func(l *Link) { l.Status = LinkPending }, nil},
		"deleted":         {func(l *Link) { l.Status = LinkDeleted }, []string{"a/1", "b/1"}},
		"avoided":         {func(l *Link) { l.Avoided = true }, []string{"a/1", "b/1"}},
		"another source":  {func(l *Link) { l.SourceNode, l.DestNode = "a/2", "" }, []string{"a/1", "b/1"}},
		"another far end": {func(l *Link) { l.DestNode = "b/2" }, []string{"b/1"}},
	} {
		after := standing
		c.change(&after)
		if got := FormerUsers(&standing, &after); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
		if again := FormerUsers(&after, &after); len(again) > 0 {
			t.Errorf("%s: %v lose the link a second time", name, again)
		}
	}
}

func TestNodeWithASiblingIsReleasingUntilTheLeaderHasSeenItsLastLoss(t *testing.T) {
	h := newHistoryOf(t, siblingSchema)
	h.must(mesh())
	h.register("b", "n")
	h.register("a", "n1")
	h.register("a", "n2")
	link := h.between("a", "b")
	h.claim(h.commandSession("b/n"), link.ID, "claim")
	before := h.view().Index()
	h.must(replaceCommand(h.link(link.ID)))
	if h.node("a/n1").Releasing != h.view().Index() || h.node("b/n").Releasing != 0 {
		t.Fatalf("a/n1 is releasing since %d, and b/n since %d", h.node("a/n1").Releasing, h.node("b/n").Releasing)
	}
	if result := h.apply(releasedCommand("a/n1", before))[0]; !errors.Is(result.Err, ErrStale) {
		t.Errorf("what the leader found before the loss: %v", result.Err)
	}
	if h.must(releasedCommand("a/n1", h.view().Index())); h.node("a/n1").MayHoldOldRoutes() {
		t.Error("the node is still releasing")
	}
}
