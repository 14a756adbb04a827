package snapshottest

import (
	"context"
	"fmt"
	"io"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// BusyReplica is a replica whose state differs at each save.
type BusyReplica struct{ *fsm.Store }

// NewBusyReplica returns a member of a new cluster.
func NewBusyReplica(clusterID string) BusyReplica {
	r := BusyReplica{fsm.New()}
	cluster := &slimcppb.InitCluster{ClusterId: clusterID, ActiveSchema: 2}
	r.Commit(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: cluster}})
	return r
}

// ReplicaID returns the same id for every BusyReplica.
func (BusyReplica) ReplicaID() string { return "cp-1-0000000a" }

// Commit applies a command as the next entry of the log.
func (r BusyReplica) Commit(command *slimcppb.Command) {
	command.Generation, command.TimeUnixNanos = 1, time.Now().UnixNano()
	r.Apply(r.View().Index()+1, 2, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})
}

// RegisterNode changes the state, but nothing that operators set.
func (r BusyReplica) RegisterNode() {
	name, session := fmt.Sprint("n", r.View().Index()), &slimcppb.SessionName{ReplicaId: "cp-1", BootId: "b", Counter: r.View().Index()}
	r.Commit(&slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{Session: session, Node: name, Group: name}}})
}

// SaveSnapshot registers a node, and writes the state.
func (r BusyReplica) SaveSnapshot(_ context.Context, w io.Writer) (fsm.SnapshotInfo, error) {
	r.RegisterNode()
	return fsm.SnapshotInfo{}, r.View().Snapshot().Write(w)
}

// Hang makes the file calls of a key wait until release is called. It needs a synctest bubble.
func Hang(key any) (release func()) {
	released := make(chan struct{})
	go func() { _ = filecall.Run(key, time.Minute, func() error { <-released; return nil }) }()
	synctest.Wait()
	return func() { close(released); synctest.Wait() }
}

// CheckMayWrite allows every path.
func (BusyReplica) CheckMayWrite(string) error { return nil }
