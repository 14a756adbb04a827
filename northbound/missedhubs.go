package northbound

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// This file finds the hubs that have missed a revocation or an eviction (protocol A15).

// hubAnswerTimeout is how long a connected hub has to show that it still hears the replicas.
const hubAnswerTimeout = 3 * time.Second

// revocation is a change that takes the admission of machines away. The zero value takes none.
type revocation struct {
	// before is the state to which the change was made.
	before *fsm.View
	// groups are those that lose a secret, or are evicted.
	groups []string
}

// hubs returns the present nodes whose sidecars may have the key of one of the groups in their lists of neighbours.
func (r revocation) hubs() (hubs []*fsm.Node) {
	if len(r.groups) == 0 {
		return nil
	}
	// A hub's list also has the groups without a present node, which the state's own graph lacks.
	known := slices.Concat(r.before.SecretGroups(), r.groups)
	for group := range r.before.Groups() {
		known = append(known, group.Name)
	}
	slices.Sort(known)
	graph := r.before.GraphOver(slices.DeleteFunc(slices.Compact(known), func(group string) bool { return group == "" }))
	for node := range r.before.Nodes() {
		if node.State != fsm.NodePresent || !sidecarAcceptsLinks(node) {
			continue
		}
		// The list of a hub that hears nothing is as old as the last change that the hub has confirmed.
		hasOtherTopology := max(node.Acked, node.AckedEarlier) < max(r.before.TreesRevision(), r.before.FleetRevision())
		admits := func(group string) bool {
			return group != node.Group && (hasOtherTopology || graph.Allowed(node.Group, group))
		}
		if slices.ContainsFunc(r.groups, admits) {
			hubs = append(hubs, node)
		}
	}
	return hubs
}

// hubsMissing returns the sorted ids of the hubs that have missed a revocation which is committed. A session
// outlasts a cut by many seconds, so each connected hub must answer a request. A hub that has said that it
// stops admits nobody, and does not count.
func (s *Service) hubsMissing(ctx context.Context, r revocation) []string {
	ctx, cancel := context.WithTimeout(ctx, timeoutWithinDeadline(ctx, hubAnswerTimeout))
	defer cancel()
	hubs := r.hubs()
	ids := make([]string, len(hubs))
	var asking sync.WaitGroup
	for i, hub := range hubs {
		switch {
		case hub.Aside.State == fsm.Stopping:
		case diagnose.IsCutOff(hub):
			ids[i] = hub.ID
		case hub.Connected():
			asking.Go(func() {
				if s.askHub(ctx, hub.ID) != nil {
					ids[i] = hub.ID
				}
			})
		}
	}
	asking.Wait()
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}

// askHub returns an error unless a hub answers a request. Only the leader can ask a node. A follower calls it in
// its own name, since a site that redeems an invitation has no role.
func (s *Service) askHub(ctx context.Context, id string) error {
	conn, err := s.leaderConn(ctx, true)
	switch {
	case err != nil:
	case conn == nil:
		_, err = s.nodes.ListConnections(ctx, id)
	default:
		_, err = controlplanepb.NewControlPlaneServiceClient(conn).ListConnections(ctx, &controlplanepb.Node{Id: id})
	}
	return err
}
