package fsm

import "testing"

// The leader decided on an absence that has ended. The present one has had no grace yet.
func TestLinksAreNotAvoidedForAnEarlierAbsence(t *testing.T) {
	h, sessions := flowingRing(t, flowSchema)
	h.lose(sessions["b"])
	h.lose(h.register("b", "n1"))
	h.refuse(avoidCommand("b/n1", sessions["b"], h.between("a", "b")), ErrStale)
}

func TestLinkStaysAvoidedWhileItsOtherEndIsAway(t *testing.T) {
	h, sessions := flowingRing(t, flowSchema)
	h.lose(sessions["b"])
	h.must(avoidCommand("b/n1", sessions["b"], h.between("a", "b"), h.between("b", "c")))
	resumed := registerCommand(h.sessionName(), "a", "n1", h.node("a/n1").Details[0].ExternalEndpoint)
	resumed.GetRegisterNode().Resumed = true
	h.must(resumed)
	equal(t, "avoided", h.between("a", "b").Avoided, true)
}

func TestPassedTestIsForgottenWithItsEndpoint(t *testing.T) {
	h, sessions := flowing(t, flowSchema, chainPairs("a", "b"), "a", "b")
	link := h.between("a", "b")
	tested := reconciledCommand("b/n1", sessions["b"], 0)
	tested.GetNodeReconciled().TestedLinks = []string{link.ID}
	h.must(tested)
	h.must(observedCommand("b/n1", sessions["b"], seenDown(h.link(link.ID), "reset")))
	equal(t, "tested before", h.link(link.ID).Tested, true)
	h.must(registerCommand(h.sessionName(), "a", "n1", "elsewhere:1"))
	equal(t, "endpoint", h.link(link.ID).Endpoint, "elsewhere:1")
	equal(t, "tested", h.link(link.ID).Tested, false)
}
