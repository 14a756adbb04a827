package cluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// met takes which replica answered at an address, be it the wanted one or not:
// replicas that exchanged their addresses find each other that way.
func (r *Replica) met(answer *slimcppb.HelloAnswer, address string) error {
	if own := r.dir.OwnCluster(); own == "" || answer.GetClusterId() != own || answer.GetReplicaId() == "" {
		return nil
	}
	if err := r.checkBoots(answer.GetReplicaId(), answer.GetBoots(), answer.GetBootId()); err != nil {
		return err
	}
	r.addresses.Update(func(answered map[string]string) { // whoever answered there before is not there any more
		maps.DeleteFunc(answered, func(_, at string) bool { return at == address })
		answered[answer.GetReplicaId()] = address
	})
	return nil
}

// addressesOf returns where a replica may be, the likeliest first: where it answered
// last, where it said that it is, what Raft's configuration and the state have, and
// the join list of the configuration file.
func (r *Replica) addressesOf(id string) []string {
	answered, _ := r.addresses.Get(id)
	candidates := []string{answered}
	if known, ok := r.seenPeers.Get(id); ok {
		candidates = append(candidates, known.advertise)
	}
	if r.gate.Started() {
		if server, ok := raftnet.ServerOf(r.raft.GetConfiguration().Configuration().Servers, id); ok {
			candidates = append(candidates, hostPort(server.Address))
		}
	}
	if record, ok := r.store.View().Replica(id); ok {
		candidates = append(candidates, record.Address)
	}
	candidates = append(candidates, r.options.Peers.Join...)
	var found []string
	seen := map[string]bool{"": true, r.options.Peers.Advertise: id != r.ReplicaID()} // here is this replica
	for _, candidate := range candidates {
		if !seen[candidate] {
			seen[candidate] = true
			found = append(found, candidate)
		}
	}
	return found
}

// dial opens a connection to a replica, wherever it is.
func (r *Replica) dial(ctx context.Context, kind slimcppb.ConnectionKind, id string) (net.Conn, error) {
	must := r.gate.InState(id) // before it is asked
	conn, answer, err := r.port.DialReplica(ctx, kind, id, r.addressesOf(id))
	if err == nil || r.dials.reason(id) == "" { // Only watchDials counts failures: Raft dials in bursts.
		r.dials.note(id, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s cannot be reached: %w", id, err)
	}
	if kind == slimcppb.ConnectionKind_CONNECTION_KIND_RAFT && answer.LastIndex != nil && answer.GetLastIndex() < must {
		_ = conn.Close() // it would vote, and count as one who has the entries
		return nil, r.gate.WentBack(id, must, answer.GetLastIndex())
	}
	return conn, nil
}

// addressMark separates the id from the HOST:PORT in an address that Raft's
// configuration has twice otherwise: it takes no two members with one address, but a
// member may be down whose address another one has now.
const addressMark = "@"

// raftAddress is a replica's address as Raft's configuration may hold it.
func raftAddress(id, advertise string, servers []raft.Server) raft.ServerAddress {
	for _, server := range servers {
		if string(server.ID) != id && hostPort(server.Address) == advertise {
			return raft.ServerAddress(id + addressMark + advertise)
		}
	}
	return raft.ServerAddress(advertise)
}

// addressInRaft is raftAddress for the present configuration.
func (r *Replica) addressInRaft(id, advertise string) raft.ServerAddress {
	return raftAddress(id, advertise, r.raft.GetConfiguration().Configuration().Servers)
}

// hostPort returns the HOST:PORT in an address of Raft's configuration.
func hostPort(address raft.ServerAddress) string {
	if _, after, found := strings.Cut(string(address), addressMark); found {
		return after
	}
	return string(address)
}
