package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// recorder keeps what the state has of this replica up to date. One goroutine uses it.
type recorder struct {
	store    *fsm.Store
	dir      *datadir.Dir
	keys     *datadir.Keys
	peers    *Peers
	life     *lifetime
	own      func() *slimcppb.RecordReplica
	propose  func(context.Context, *slimcppb.Command) (fsm.Result, error)
	snapshot func(context.Context) error
	repeated hclog.Logger

	recorded recordedUnder
}

// update records this replica if something has changed that its record depends on.
func (c *recorder) update(ctx context.Context) {
	view := c.store.View()
	under := recordedUnder{generation: view.Generation(), schema: view.ActiveSchema(), key: c.keys.Newest()}
	if c.recorded == under {
		return
	}
	if c.recorded.schema != 0 && c.recorded.schema < under.schema {
		c.snapshotUpgrade(ctx)
	}
	if c.record(ctx) {
		c.recorded = under
	}
}

// recordedUnder is what decides what the state has of this replica: a restore brings an
// earlier record back, and a newer schema takes more into it.
type recordedUnder struct {
	generation uint64
	schema     uint32
	key        uint64 // the newest membership key
}

// record notes in the state what this replica is.
func (c *recorder) record(ctx context.Context) bool {
	own := c.own()
	own.Address, own.MembershipKey = c.peers.Advertise, c.keys.Newest()
	known, ok := c.store.View().Replica(own.GetReplicaId())
	if ok && known.BootID == own.GetBootId() && known.Address == own.GetAddress() && known.MembershipKey >= own.GetMembershipKey() &&
		(known.Boots == c.dir.Boots() || c.store.View().ActiveSchema() < fsm.HistorySchema) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, propose.LeaderTimeout)
	defer cancel()
	command := recordCommand(own)
	// No operator's command puts a join by the configuration into the history. The leader may have
	// begun the record, without an address.
	if (!ok || known.Address == "") && len(c.peers.Join) > 0 {
		command.Caller = &slimcppb.Caller{
			Identity: own.GetReplicaId(), Proof: "replica", Address: c.peers.Advertise, Action: "join cluster", Subject: "replica=" + own.GetReplicaId(),
		}
	}
	result, err := c.propose(ctx, command)
	switch {
	case errors.Is(result.Err, fsm.ErrReplicaRemoved):
		c.life.dismiss(fmt.Errorf("%w: %w", ErrRemoved, result.Err))
	case errors.Is(result.Err, fsm.ErrEarlierStart):
		c.life.fail(fmt.Errorf("%w: %w", ErrDuplicate, result.Err))
	}
	return err == nil && result.Err == nil
}

// snapshotUpgrade puts the new schema where an older binary finds it at its start, and
// stops. No leader would tell it, because it cannot prove its membership.
func (c *recorder) snapshotUpgrade(ctx context.Context) {
	if err := c.snapshot(ctx); err != nil {
		c.repeated.Warn("could not take a snapshot after the upgrade", "error", err)
	}
}

func recordCommand(record *slimcppb.RecordReplica) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{RecordReplica: record}}
}
