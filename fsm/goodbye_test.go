package fsm

import "testing"

func TestGoodbyeCountsOnlyForTheLastSession(t *testing.T) {
	for name, c := range map[string]struct {
		end     func(h *history, session SessionName)
		dropped bool
	}{
		"it ends the session": {func(h *history, s SessionName) { h.must(goodbyeCommand("a/n", s)) }, true},
		"the leader was quicker than the news": {func(h *history, s SessionName) {
			h.lose(s)
			h.must(goodbyeCommand("a/n", s))
		}, true},
		"the node has returned before the news": {func(h *history, s SessionName) {
			h.registerWithSidecar("a", "n", false)
			h.must(goodbyeCommand("a/n", s))
		}, false},
		"the node has returned, and is cut off before the news": {func(h *history, s SessionName) {
			h.lose(s)
			h.lose(h.registerWithSidecar("a", "n", false))
			h.must(goodbyeCommand("a/n", s))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistoryOf(t, goodbyeSchema)
			h.register("a", "sibling")
			c.end(h, h.registerWithSidecar("a", "n", false))
			node, known := h.view().Node("a/n")
			if known == c.dropped || known && node.LastSession.Goodbye {
				t.Errorf("the record is %+v", node)
			}
		})
	}
}

func TestLastPodThatDepartsBesideANewOneLeavesNoRecord(t *testing.T) {
	h := newHistoryOf(t, goodbyeSchema)
	last := h.registerWithSidecar("a", "last", false)
	h.must(goodbyeCommand("a/last", last))
	h.register("a", "new")
	h.must(departCommand("a/last", last))
	if node, known := h.view().Node("a/last"); known {
		t.Errorf("the record is %+v", node)
	}
}
