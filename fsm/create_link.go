package fsm

import (
	"cmp"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// endpoint is the address and the security settings that a link's source dials. A link is replaced when
// its endpoint changes.
type endpoint struct {
	address     string
	tlsRequired bool
	authMethod  slimcppb.AuthMethod
	trustDomain string
}

func (l *Link) endpoint() endpoint {
	return endpoint{address: l.Endpoint, tlsRequired: l.TLSRequired, authMethod: l.AuthMethod, trustDomain: l.TrustDomain}
}

// externalEndpointOf returns the endpoint that other groups dial to reach a node, or false if it has none.
func externalEndpointOf(node *Node) (endpoint, bool) {
	detail, ok := node.ExternalDetail()
	if !ok {
		return endpoint{}, false
	}
	rendered := endpoint{address: detail.ExternalEndpoint, tlsRequired: detail.TLSRequired, authMethod: detail.AuthMethod}
	if detail.AuthMethod == slimcppb.AuthMethod_AUTH_METHOD_SPIRE {
		rendered.trustDomain = cmp.Or(detail.TrustDomain, node.Group)
	}
	return rendered, true
}

// ensureLinks creates the links that the topology requires and a group lacks. prefer, which may be
// empty, is the id of the node that should dial them if it can, usually a node that has just
// registered.
func (a *applier) ensureLinks(group, prefer string) {
	if record, ok := a.Group(group); group == "" || !ok || record.Connected == 0 {
		return
	}
	if a.meta.ActiveSchema >= historySchema {
		a.syncGroupWithTopology(UnlinkedGroup{Group: group}, prefer)
		return
	}
	for _, peer := range a.graph.Neighbors(group) {
		if _, linked := a.LinkBetween(group, peer); !linked {
			a.createLink(group, peer, prefer)
		}
	}
}

// createLink creates a link between two groups. It returns nil if neither can dial the other.
func (a *applier) createLink(group, peer, prefer string) *Link {
	plan := a.bestDialPlan(group, peer)
	if !plan.isPossible() {
		return nil
	}
	return a.newLink(a.chooseSource(plan, prefer), a.chooseNode(plan.dialled, prefer))
}

// dialPlan is a direction in which two groups can be linked: any node in sources may dial any node in dialled.
type dialPlan struct {
	sources, dialled []*Node
	// drainedEnds is at how many of the link's two ends a drained node may have to be used.
	drainedEnds int
}

func (plan dialPlan) isPossible() bool { return len(plan.sources) > 0 && len(plan.dialled) > 0 }

// CanReplace reports whether the two groups of a link have the nodes that a new link needs.
func (t *tables) CanReplace(link *Link) bool {
	return t.bestDialPlan(link.SourceGroup, link.DestGroup).isPossible()
}

// bestDialPlan chooses the direction of a link. Normally group dials peer. The direction is reversed if
// no node of peer has an external endpoint, or if that avoids a drained node (protocol D7).
func (t *tables) bestDialPlan(group, peer string) dialPlan {
	ours, theirs := t.LinkCandidates(group), t.LinkCandidates(peer)
	forward := t.planIfGuardAllows(newDialPlan(ours, theirs))
	if forward.isPossible() && forward.drainedEnds == 0 {
		return forward
	}
	if back := t.planIfGuardAllows(newDialPlan(theirs, ours)); !forward.isPossible() || back.isPossible() && back.drainedEnds < forward.drainedEnds {
		return back
	}
	return forward
}

func newDialPlan(dialling, accepting []*Node) dialPlan {
	plan := dialPlan{sources: dialling, dialled: Dialable(accepting)}
	if others := Undrained(plan.sources); len(others) > 0 {
		plan.sources = others
	} else {
		plan.drainedEnds++
	}
	if others := withoutDrainedAddresses(plan.dialled); len(others) > 0 {
		plan.dialled = others
	} else {
		plan.drainedEnds++
		plan.dialled = preferUndrained(plan.dialled)
	}
	return plan
}

// LinkCandidates returns the nodes of a group that may get new links, sorted by id: those that are
// connected and not silent.
func (t *tables) LinkCandidates(group string) []*Node {
	var candidates []*Node
	for id := range t.ConnectedMembers(group) {
		if node, ok := t.Node(id); ok && !node.Silent {
			candidates = append(candidates, node)
		}
	}
	return candidates
}

// Dialable returns the nodes with an external endpoint.
func Dialable(nodes []*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool {
		_, ok := n.ExternalDetail()
		return !ok
	})
}

func (a *applier) chooseNode(nodes []*Node, prefer string) *Node {
	for _, node := range nodes {
		if node.ID == prefer {
			return node
		}
	}
	return nodes[a.randomIndex(len(nodes))]
}

func (a *applier) newLink(source, dialled *Node) *Link {
	rendered, ok := externalEndpointOf(dialled)
	if !ok {
		return nil
	}
	link := &Link{
		ID:           a.newLinkID(),
		SourceNode:   source.ID,
		SourceGroup:  source.Group,
		DestGroup:    dialled.Group,
		Endpoint:     rendered.address,
		EndpointNode: dialled.ID,
		TLSRequired:  rendered.tlsRequired,
		AuthMethod:   rendered.authMethod,
		TrustDomain:  rendered.trustDomain,
		Status:       LinkPending,
		CreatedAt:    a.now(),
		Avoided:      a.startsAvoided(source.Group, dialled.Group),
	}
	a.bumpLinkRevision(link)
	a.setLink(link)
	return link
}
