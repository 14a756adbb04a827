package trust

import (
	"context"
	"maps"
	"net"

	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// met takes which replica answered at an address, be it the wanted one or not:
// replicas that exchanged their addresses find each other that way.
func (t *Trust) met(answer *slimcppb.HelloAnswer, address string) error {
	if own := t.Dir.OwnCluster(); own == "" || answer.GetClusterId() != own || answer.GetReplicaId() == "" {
		return nil
	}
	if err := t.checkBoots(answer.GetReplicaId(), answer.GetBoots(), answer.GetBootId()); err != nil {
		return err
	}
	t.answered.Update(func(answered map[string]string) { // whoever answered there before is not there any more
		maps.DeleteFunc(answered, func(_, at string) bool { return at == address })
		answered[answer.GetReplicaId()] = address
	})
	return nil
}

// addressesOf returns where a replica may be, the likeliest first: where it answered
// last, where it said that it is, what Raft's configuration and the state have, and
// then the further addresses.
func (t *Trust) addressesOf(id string, further []string) []string {
	answered, _ := t.answered.Get(id)
	known, _ := t.seen.Get(id)
	candidates := []string{answered, known.advertise}
	if server, ok := raftnet.ServerOf(t.Gate.Servers(), id); ok {
		candidates = append(candidates, raftnet.HostPort(server.Address))
	}
	if record, ok := t.Store.View().Replica(id); ok {
		candidates = append(candidates, record.Address)
	}
	candidates = append(candidates, further...)
	var found []string
	seen := map[string]bool{"": true, t.Advertise: id != t.Dir.ReplicaID()} // here is this replica
	for _, candidate := range candidates {
		if !seen[candidate] {
			seen[candidate] = true
			found = append(found, candidate)
		}
	}
	return found
}

// Dial opens a connection to a replica, wherever it is.
func (t *Trust) Dial(ctx context.Context, kind slimcppb.ConnectionKind, id string) (net.Conn, *slimcppb.HelloAnswer, error) {
	return t.Port.DialReplica(ctx, kind, id, t.addressesOf(id, t.Join))
}

// Refuses reports whether a replica's port refuses connections. The join list is left out, since
// the other replicas listen there.
func (t *Trust) Refuses(ctx context.Context, id string) bool {
	return t.Port.Refuses(ctx, id, t.addressesOf(id, nil))
}
