package fsm

import (
	"errors"
	"fmt"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MaxFaultyRoutes bounds the names, and the siblings, that one FaultyRoutes lists.
const MaxFaultyRoutes = 32

// SiblingFaults says what is wrong with a node's routes to its siblings (protocol N12).
type SiblingFaults struct {
	// Index is that of the state when the lists were read. Later names were not looked at.
	Index uint64
	// Missing are names that a sibling offers, and for which the node has no route to it.
	Missing FaultyRoutes
	// Stale are names that the node routes to a sibling which does not offer them.
	Stale FaultyRoutes
}

// FaultyRoutes are routes between siblings with the same fault.
type FaultyRoutes struct {
	// Count is the number of names, of which Names has the first ones.
	Count uint64
	Names []Name
	// Siblings are full ids. A list of MaxFaultyRoutes may lack some.
	Siblings []string
}

// Proto returns the faults as they stand in commands and snapshots; nil for nil.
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

// setSiblingFaults replaces what is known of a node's routes to its siblings. A new session keeps
// it, because a node that only reconnects keeps its routes.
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
	a.nodes.set(&node) // no index knows this field
	return Result{NodeID: node.ID}
}
