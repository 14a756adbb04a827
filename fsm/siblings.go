package fsm

import (
	"errors"
	"fmt"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MaxFaultyRoutes is the most names, and the most siblings, that one FaultyRoutes lists.
const MaxFaultyRoutes = 32

// SiblingFaults lists the missing and stale routes from a node to its siblings (protocol N12).
type SiblingFaults struct {
	// Index is the log index at which the route lists were read. Names announced later were not checked.
	Index uint64
	// Missing are the names that a sibling serves or forwards, and for which the node has no route to
	// that sibling.
	Missing FaultyRoutes
	// Stale are the names that the node routes to a sibling that neither serves nor forwards them.
	Stale FaultyRoutes
}

// FaultyRoutes are routes between siblings with the same fault.
type FaultyRoutes struct {
	// Count is the number of affected names. Names has only the first MaxFaultyRoutes.
	Count uint64
	Names []Name
	// Siblings are the full ids of the affected siblings. A list of length MaxFaultyRoutes may be incomplete.
	Siblings []string
}

// Proto returns the faults in the form that commands and snapshots use, or nil if f is nil.
func (f *SiblingFaults) Proto() *slimcppb.SiblingFaults {
	if f == nil {
		return nil
	}
	return &slimcppb.SiblingFaults{Index: f.Index, Missing: f.Missing.proto(), Stale: f.Stale.proto()}
}

func (r FaultyRoutes) proto() *slimcppb.FaultyRoutes {
	message := &slimcppb.FaultyRoutes{Count: r.Count, Siblings: r.Siblings}
	for _, name := range r.Names {
		message.Names = append(message.Names, name.Proto())
	}
	return message
}

func siblingFaultsFromProto(message *slimcppb.SiblingFaults) (*SiblingFaults, error) {
	missing, missingErr := faultyRoutesFromProto(message.GetMissing())
	stale, staleErr := faultyRoutesFromProto(message.GetStale())
	var faults *SiblingFaults
	if missing.Count > 0 || stale.Count > 0 {
		faults = &SiblingFaults{Index: message.GetIndex(), Missing: missing, Stale: stale}
	}
	return faults, errors.Join(missingErr, staleErr)
}

func faultyRoutesFromProto(message *slimcppb.FaultyRoutes) (FaultyRoutes, error) {
	routes := FaultyRoutes{Count: message.GetCount(), Siblings: slices.Clone(message.GetSiblings())}
	if names := len(message.GetNames()); max(names, len(routes.Siblings)) > MaxFaultyRoutes || uint64(names) > routes.Count {
		return FaultyRoutes{}, fmt.Errorf("%w: faulty routes list %d of %d names and %d siblings, at most %d of each are accepted",
			ErrInvalid, names, routes.Count, len(routes.Siblings), MaxFaultyRoutes)
	}
	for _, listed := range message.GetNames() {
		name, err := nameFromProto(listed)
		if err != nil {
			return FaultyRoutes{}, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		routes.Names = append(routes.Names, name)
	}
	return routes, nil
}

// setSiblingFaults replaces the recorded faults of a node's routes to its siblings. They outlast the
// session, because a node that only reconnects keeps its routes.
func (a *applier) setSiblingFaults(command *slimcppb.SetSiblingFaults) Result {
	faults, err := siblingFaultsFromProto(command.GetFaults())
	old, known := a.Node(command.GetNodeId())
	switch {
	case err != nil:
		return Result{Err: err}
	case !known:
		return Result{Err: ErrUnknownNode}
	case old.State != NodePresent, command.GetFaults().GetIndex() > a.index():
		return Result{Err: ErrStale}
	}
	node := *old
	node.SiblingFaults = faults
	a.nodes.set(&node) // the field is in no index, so setNode is not needed
	return Result{NodeID: node.ID}
}

// ListsPinnedText reports whether the node lists the names in SiblingFaults.Stale with the suffix of a
// pinned route. A sibling that connects gets wrong hashes for such names (protocol N14). The fault is
// the node's own, so the record has the node itself in place of a sibling.
func (n *Node) ListsPinnedText() bool {
	return n.SiblingFaults != nil && slices.Equal(n.SiblingFaults.Stale.Siblings, []string{n.ID})
}
