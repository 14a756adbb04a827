package peers

import (
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
)

const (
	// probeTick is how often the dials and the calls to the leader are checked.
	probeTick = time.Second
	// probePeriod is how often a voter is checked while its dials succeed.
	probePeriod = 5 * time.Second
	// maxLateTick is how late a periodic check may run. A later one means that the process was paused.
	maxLateTick = 2 * time.Second
)

// Raft is what the watchers need to know of this replica's Raft.
type Raft interface {
	OwnID() string
	Members() []health.Member
	// LeaderID returns the id of the leader, or "" if none is known.
	LeaderID() string
	// LastContact returns when this replica last heard from a leader.
	LastContact() time.Time
}

// Network has the connections for calls to the other members.
type Network interface {
	ConnTo(id string, bulk bool) (*grpc.ClientConn, error)
}
