package trust

import (
	"context"
	"maps"
	"net"

	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// recordAnsweredAddress records which replica answered a dial at an address, even if another one was
// wanted. That lets replicas that have swapped their addresses find each other. It refuses an answer
// whose count of starts shows that the replica runs on a copy or an older image of its data directory.
func (t *Trust) recordAnsweredAddress(answer *slimcppb.HelloAnswer, address string) error {
	if own := t.Dir.OwnOrJoiningClusterID(); own == "" || answer.GetClusterId() != own || answer.GetReplicaId() == "" {
		return nil
	}
	if err := t.checkBootCount(answer.GetReplicaId(), answer.GetBoots(), answer.GetBootId()); err != nil {
		return err
	}
	t.lastAddresses.Update(func(answered map[string]string) { // forget any replica that answered at this address before
		maps.DeleteFunc(answered, func(_, at string) bool { return at == address })
		answered[answer.GetReplicaId()] = address
	})
	return nil
}

// addressesOf returns the possible addresses of a replica, the likeliest first: where it last answered,
// what it advertised when it last connected, what Raft's configuration and the state have, and then the
// addresses in further.
func (t *Trust) addressesOf(id string, further []string) []string {
	answered, _ := t.lastAddresses.Get(id)
	known, _ := t.lastHellos.Get(id)
	candidates := []string{answered, known.advertise}
	if server, ok := raftnet.FindServer(t.Gate.Servers(), id); ok {
		candidates = append(candidates, raftnet.HostPort(server.Address))
	}
	if record, ok := t.Store.View().Replica(id); ok {
		candidates = append(candidates, record.Address)
	}
	candidates = append(candidates, further...)
	var found []string
	seen := map[string]bool{"": true, t.Advertise: id != t.Dir.ReplicaID()} // skip this replica's own address when looking for another
	for _, candidate := range candidates {
		if !seen[candidate] {
			seen[candidate] = true
			found = append(found, candidate)
		}
	}
	return found
}

// Dial opens a connection to a replica by its id, trying all its possible addresses.
func (t *Trust) Dial(ctx context.Context, kind slimcppb.ConnectionKind, id string) (net.Conn, *slimcppb.HelloAnswer, error) {
	return t.Port.DialReplica(ctx, kind, id, t.addressesOf(id, t.Join))
}

// AcceptsConnections reports whether a TCP connection can be opened to a replica's likeliest address.
func (t *Trust) AcceptsConnections(ctx context.Context, id string) bool {
	addresses := t.addressesOf(id, nil)
	return len(addresses) > 0 && t.Port.Accepts(ctx, addresses[0])
}

// RefusesConnections reports whether a replica's port refuses connections at its known addresses. The
// addresses of the join list are not tried, since other replicas listen there and would accept.
func (t *Trust) RefusesConnections(ctx context.Context, id string) bool {
	return t.Port.Refuses(ctx, id, t.addressesOf(id, nil))
}
