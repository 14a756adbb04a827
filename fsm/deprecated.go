package fsm

import (
	"iter"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// Wildcard stands for every group in an adjacency list.
//
// Deprecated: Use [topology.Wildcard].
const Wildcard = topology.Wildcard

// ErrUnjudged refuses a registration that must be authenticated again.
//
// Deprecated: Use [ErrReauthenticate].
var ErrUnjudged = ErrReauthenticate

// Double returns two sessions of processes that use one node id.
//
// Deprecated: Use [Node.Duplicate].
func (n *Node) Double(now time.Time) (older, newer Session, ok bool) { return n.Duplicate(now) }

// Carriers yields the nodes that should forward a name of these groups.
//
// Deprecated: Use [View.ForwardingNodes].
func (v *View) Carriers(groups []string) iter.Seq2[string, *Link] { return v.ForwardingNodes(groups) }

// Fan finds the links over which one node forwards each name.
//
// Deprecated: Use [ForwardingLinks].
type Fan struct{ ForwardingLinks }

// Links yields the links over which the node forwards a name.
func (f Fan) Links(record *NameRecord) iter.Seq[*Link] {
	return slices.Values(f.ForwardingLinks.Links(record))
}

// Fan returns the links over which a node has routes.
//
// Deprecated: Use [View.ForwardingLinks].
func (v *View) Fan(nodeID string) Fan { return Fan{v.ForwardingLinks(nodeID)} }
