package datadir

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// Bootstrap makes a new replica the only voter of a new cluster. It does
// nothing once there is a log or a snapshot.
func (d *Dir) Bootstrap(config *raft.Config, transport raft.Transport) error {
	if d.StartIndex > 0 {
		return nil
	}
	if err := d.UndoInterruptedBootstrap(); err != nil {
		return err
	}
	configuration := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: config.LocalID, Address: transport.LocalAddr(),
	}}}
	if err := raft.BootstrapCluster(config, d.Log.Logs, d.Log.Stable, d.Snapshots, transport, configuration); err != nil {
		return fmt.Errorf("%w: bootstrap: %w", raftlog.ErrFailed, err)
	}
	return nil
}

// UndoInterruptedBootstrap prepares the bootstrap of a replica that has no members. A bootstrap writes
// term 1 and then the first entry, and the library refuses another one once there is a term. So this
// forgets a term 1 without an entry. Nobody leads or votes in that term, so nothing is lost.
func (d *Dir) UndoInterruptedBootstrap() error {
	last, err := d.lastIndex()
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	term, err := d.storedNumber(keyCurrentTerm)
	switch {
	case err != nil || last > 0 || term == 0:
	case term == 1:
		err = d.Log.Stable.SetUint64(keyCurrentTerm, 0)
	default:
		return raftlog.Damaged(fmt.Errorf("%w: %s has term %d but neither log nor snapshot", raftlog.ErrOpen, d.root, term))
	}
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	return nil
}
