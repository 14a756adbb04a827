package fsm

import (
	"cmp"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// endpoint is what a source dials; a link is replaced when it changes.
type endpoint struct {
	address     string
	tlsRequired bool
	authMethod  slimcppb.AuthMethod
	trustDomain string
}

func (l *Link) endpoint() endpoint {
	return endpoint{address: l.Endpoint, tlsRequired: l.TLSRequired, authMethod: l.AuthMethod, trustDomain: l.TrustDomain}
}

// renderEndpoint returns what others dial to reach a node.
func renderEndpoint(node *Node) (endpoint, bool) {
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

// ensureLinks makes the links that the topology asks for and a group lacks. The
// preferred node, if any, dials; it is the one that just registered.
func (a *applier) ensureLinks(group, prefer string) {
	if record, ok := a.Group(group); group == "" || !ok || record.Connected == 0 {
		return
	}
	if a.meta.ActiveSchema >= HistorySchema {
		a.compareLinks(UnlinkedGroup{Group: group}, prefer)
		return
	}
	for _, peer := range a.graph.Neighbors(group) {
		if _, linked := a.LinkBetween(group, peer); !linked {
			a.createLink(group, peer, prefer)
		}
	}
}

// createLink makes the link of a pair, or none if neither side can be dialled.
func (a *applier) createLink(group, peer, prefer string) *Link {
	way := a.bestWay(group, peer)
	if !way.exists() {
		return nil
	}
	return a.newLink(a.chooseSource(way, prefer), a.choose(way.dialled, prefer))
}

// way is a direction in which a pair can be linked: any of the sources may dial any of the others.
type way struct {
	sources, dialled []*Node
	// drained counts the ends, 0 to 2, at which a drained node cannot be avoided.
	drained int
}

func (w way) exists() bool { return len(w.sources) > 0 && len(w.dialled) > 0 }

// CanReplace reports whether the groups of a link have the nodes for a new one.
func (t *tables) CanReplace(link *Link) bool {
	return t.bestWay(link.SourceGroup, link.DestGroup).exists()
}

// bestWay lets the group dial the peer. The peer dials if no node of it has an external
// endpoint, or if that spares a drained node (protocol D7).
func (t *tables) bestWay(group, peer string) way {
	ours, theirs := t.LinkCandidates(group), t.LinkCandidates(peer)
	forward := t.permitted(newWay(ours, theirs))
	if forward.exists() && forward.drained == 0 {
		return forward
	}
	if back := t.permitted(newWay(theirs, ours)); !forward.exists() || back.exists() && back.drained < forward.drained {
		return back
	}
	return forward
}

func newWay(dialling, accepting []*Node) way {
	w := way{sources: dialling, dialled: Dialable(accepting)}
	if others := Undrained(w.sources); len(others) > 0 {
		w.sources = others
	} else {
		w.drained++
	}
	if others := apartFromDrained(w.dialled); len(others) > 0 {
		w.dialled = others
	} else {
		w.drained++
		w.dialled = preferUndrained(w.dialled)
	}
	return w
}

// LinkCandidates returns the nodes of a group that may be given new links, by id.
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

func (a *applier) choose(nodes []*Node, prefer string) *Node {
	for _, node := range nodes {
		if node.ID == prefer {
			return node
		}
	}
	return nodes[a.pick(len(nodes))]
}

func (a *applier) newLink(source, dialled *Node) *Link {
	rendered, ok := renderEndpoint(dialled)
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
	a.bumpRevision(link)
	a.setLink(link)
	return link
}
