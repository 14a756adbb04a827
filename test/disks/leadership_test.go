//go:build disks

package disks_test

import (
	"context"
	"fmt"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// leadership is one leader's time in office.
type leadership struct {
	leaderID string
	term     uint64
}

// leadershipAt returns the leadership that a replica knows.
func (x *trial) leadershipAt(m *machine) (known leadership) {
	x.poll(x.t.Context(), m.name+" knows a leader", func() error {
		status, _, err := m.status(x.t.Context())
		known = leadership{status.GetLeaderId(), status.GetTerm()}
		return unless(known.leaderID != "", fmt.Sprint("it names none; status: ", err))
	})
	return known
}

// checkLeadership fails the case if there has been an election since a leadership.
func (x *trial) checkLeadership(m *machine, earlier leadership) {
	if now := x.leadershipAt(m); now != earlier {
		x.fail("%s has lost its office of term %d: %s leads in term %d", earlier.leaderID, earlier.term, now.leaderID, now.term)
	}
}

// moveLeadership makes a replica the leader.
func (x *trial) moveLeadership(to *machine) {
	x.poll(x.t.Context(), to.name+" leads", func() error {
		leader := x.awaitLeader()
		if leader == to {
			return nil
		}
		ctx, cancel := context.WithTimeout(x.t.Context(), callTimeout)
		defer cancel()
		_, err := leader.cluster.TransferLeadership(ctx, &slimcppb.TransferLeadershipRequest{To: to.name})
		return err
	})
}
