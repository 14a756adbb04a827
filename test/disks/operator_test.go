//go:build disks

package disks_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
)

// errNotSent means that a restore has not reached its replica, and so cannot take effect.
var errNotSent = errors.New("the restore was not sent")

// savedState is a snapshot file, and the state in it.
type savedState struct {
	file  []byte
	state []string
}

// atAny returns a function that calls one running replica after the other, one each time.
func (x *trial) atAny(call func(*machine) error) func() error {
	turn := x.changeCount
	return func() error {
		running := x.running()
		if len(running) == 0 {
			return errors.New("no replica runs")
		}
		turn++
		return call(running[turn%len(running)])
	}
}

func (x *trial) nextName() string {
	x.changeCount++
	return fmt.Sprintf("change-%03d", x.changeCount)
}

// add asks a replica once to add a segment.
func (x *trial) add(ctx context.Context, m *machine, name string) error {
	ctx, cancel := context.WithTimeout(ctx, x.changeTimeout)
	defer cancel()
	_, err := m.control.AddSegment(ctx, &controlplanepb.AddSegmentRequest{Name: name})
	x.history.Add(name, err == nil)
	return err
}

// change makes acknowledged changes, until the context ends.
func (x *trial) change(ctx context.Context, count int) {
	for range count {
		name := x.nextName()
		x.poll(ctx, "a change is acknowledged", x.atAny(func(m *machine) error { return x.add(ctx, m, name) }))
	}
}

// changeBefore makes a change at one replica, which must be acknowledged before a deadline.
func (x *trial) changeBefore(deadline time.Time, m *machine) {
	name := x.nextName()
	x.pollFor(x.t.Context(), time.Until(deadline), "a change is acknowledged", func() error { return x.add(x.t.Context(), m, name) })
}

// changeUntil asks a replica for a change twice a second, until a condition returns nil.
func (x *trial) changeUntil(within time.Duration, m *machine, what string, condition func() error) {
	var askedAt time.Time
	x.pollFor(x.t.Context(), within, what, func() error {
		err := condition()
		if err != nil && time.Since(askedAt) > time.Second/2 {
			askedAt = time.Now()
			_ = x.add(x.t.Context(), m, x.nextName()) // The history has its outcome.
		}
		return err
	})
}

// read asks a replica once for a linearizable read, and fails the case if the answer is wrong.
func (x *trial) read(ctx context.Context, m *machine) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := m.control.ListSegments(ctx, &controlplanepb.SegmentListRequest{})
	if err != nil {
		return nil, err
	}
	var state []string
	for _, segment := range response.GetSegments() {
		if segment.GetName() != "default" { // Every state has that one.
			state = append(state, segment.GetName())
		}
	}
	slices.Sort(state)
	if err := x.history.Read(state); err != nil {
		x.fail("%s serves a wrong state: %v", m.name, err)
	}
	return state, nil
}

// awaitRead waits until a replica answers a read.
func (x *trial) awaitRead(ctx context.Context, m *machine) {
	x.poll(ctx, m.name+" answers a read", func() error {
		_, err := x.read(ctx, m)
		return err
	})
}

// awaitStart waits until a replica answers operators, has stopped, or asks whether it may repair itself.
func (x *trial) awaitStart(m *machine) {
	x.poll(x.t.Context(), m.name+" starts", func() (err error) {
		if m.runsNow() && !m.asksForRepair() {
			_, _, err = m.status(x.t.Context())
		}
		return err
	})
}

// awaitLeader returns the replica that leads.
func (x *trial) awaitLeader() (leader *machine) {
	x.poll(x.t.Context(), "a replica leads", x.atAny(func(m *machine) error {
		status, _, err := m.status(x.t.Context())
		if err == nil && (status.GetLeaderId() != status.GetReplicaId() || !status.GetLeaderWorks()) {
			err = fmt.Errorf("%s does not", m.name)
		}
		leader = m
		return err
	}))
	return leader
}

// initCluster repeats "cluster init" until it succeeds, and reports whether it has.
func (x *trial) initCluster(ctx context.Context, m *machine) bool {
	return x.poll(ctx, "cluster init succeeds", func() error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		_, err := m.cluster.Init(ctx, &slimcppb.InitRequest{})
		return err
	})
}

// join repeats "cluster join" until the newcomer votes, and reports whether it does.
func (x *trial) join(ctx context.Context, newcomer, member *machine) bool {
	return x.poll(ctx, newcomer.name+" joins", func() error {
		ctx, cancel := context.WithTimeout(ctx, *patience/4)
		defer cancel()
		stream, err := newcomer.cluster.Join(ctx, &slimcppb.JoinClusterRequest{Address: member.Cluster})
		var last string
		for err == nil {
			var progress *slimcppb.JoinProgress
			if progress, err = stream.Recv(); progress.GetDone() {
				return nil
			} else if err == nil {
				last = progress.GetLine()
			}
		}
		return fmt.Errorf("%w, after %q", err, last)
	})
}

// save saves the state. The outcome of every change must be known.
func (x *trial) save() (saved savedState) {
	x.poll(x.t.Context(), "a snapshot is saved", x.atAny(func(m *machine) (err error) {
		ctx, cancel := context.WithTimeout(x.t.Context(), callTimeout)
		defer cancel()
		saved = savedState{}
		if saved.state, err = x.read(ctx, m); err != nil {
			return err
		}
		stream, err := m.cluster.SaveSnapshot(ctx, &slimcppb.SaveSnapshotRequest{})
		for err == nil {
			var part *slimcppb.SaveSnapshotResponse
			if part, err = stream.Recv(); part.GetInfo() != nil {
				return nil
			}
			saved.file = append(saved.file, part.GetData()...)
		}
		return err
	}))
	return saved
}

// restore asks a replica once for a restore. It waits for the answer even if the power of another replica
// is cut, since a restore that is still under way could rightly undo later changes.
func (x *trial) restore(m *machine, saved savedState) error {
	ctx, cancel := context.WithTimeout(x.t.Context(), *patience)
	defer cancel()
	err := m.sendRestore(ctx, saved, &slimcppb.RestoreOptions{})
	if !errors.Is(err, errNotSent) {
		x.recordRestore(saved, err == nil)
	}
	return err
}

// sendRestore asks the replica for a restore. Any goroutine may call it.
func (m *machine) sendRestore(ctx context.Context, saved savedState, options *slimcppb.RestoreOptions) error {
	stream, err := m.cluster.RestoreSnapshot(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotSent, err)
	}
	for _, part := range []*slimcppb.RestoreSnapshotRequest{
		{Part: &slimcppb.RestoreSnapshotRequest_Options{Options: options}},
		{Part: &slimcppb.RestoreSnapshotRequest_Data{Data: saved.file}},
	} {
		if err := stream.Send(part); err != nil && !errors.Is(err, io.EOF) { // After io.EOF the answer has the cause.
			return fmt.Errorf("%w: %w", errNotSent, err)
		}
	}
	_, err = stream.CloseAndRecv()
	return err
}

func (x *trial) recordRestore(saved savedState, acknowledged bool) {
	x.history.Restore(saved.state, acknowledged)
	if !acknowledged {
		for _, m := range x.machines { // Any of them may be the leader, which stops if it cannot tell the outcome.
			m.harm = max(m.harm, judge.Interrupted)
		}
	}
}

// restoreUntilDone repeats a restore until it is acknowledged.
func (x *trial) restoreUntilDone(saved savedState) {
	x.poll(x.t.Context(), "a restore succeeds", x.atAny(func(m *machine) error { return x.restore(m, saved) }))
}
