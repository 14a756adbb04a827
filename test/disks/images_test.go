//go:build disks

package disks_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// imageKind selects the past of an image's cluster.
type imageKind string

const (
	// logged has no snapshot, so replicas are fed from the log.
	logged imageKind = "no snapshot"
	// restored has two snapshots from restores. Only the newer one fits the log.
	restored imageKind = "restored snapshots"
	// aged has a snapshot from a restore and a newer one of Raft's own, so either fits the log. Raft takes
	// up to a minute to write one.
	aged imageKind = "a restored and a regular snapshot"
	// bulky has no snapshot, and a log so large that a replica with smallLog writes one at once.
	bulky imageKind = "a large log"
)

// image has the disks of three stopped replicas. cp-2 and cp-3 have all changes, and cp-1 lags.
type image struct {
	folder string
	state  []string
	saved  savedState // lacks the last changes
}

// lane runs one case at a time. It has its own ports and images, since a data directory contains the
// addresses of all members.
type lane struct {
	folder  string
	members [4]process.Member
	images  map[imageKind]*image
}

func newLane(t *testing.T) *lane {
	t.Helper()
	l := &lane{folder: t.TempDir(), images: map[imageKind]*image{}}
	address := func() string { return process.Loopback(process.FreePort(t)) }
	for i := range l.members {
		l.members[i] = process.Member{
			Name: fmt.Sprint("cp-", i+1), Northbound: address(), Southbound: address(), Cluster: address(), Admin: address(),
		}
	}
	return l
}

// imageOf returns the lane's image of a kind, and prepares it if there is none. Each kind is another
// cluster, whose replicas have the same names and addresses.
func (x *trial) imageOf(kind imageKind) *image {
	if x.lane.images[kind] == nil {
		var builder *trial
		if !x.t.Run("image", func(t *testing.T) {
			builder = newTrial(t, x.runner, x.lane, x.runner.randomFor(string(kind)))
			x.lane.images[kind] = builder.prepareImage(kind)
		}) {
			x.fail("the image with %s cannot be prepared: %s (see %s)", kind, builder.failure, builder.folder)
		}
	}
	return x.lane.images[kind]
}

// load gives cp-1 to cp-3 the disks of an image.
func (x *trial) load(kind imageKind) {
	x.image = x.imageOf(kind)
	x.clusterID = identityIn(filepath.Join(x.image.folder, x.cp3.name)).ClusterID
	x.note("image with %s", kind)
	x.beginHistory(x.image.state)
	for _, m := range x.founders() {
		x.must(copyTree(m.Member.DataDir, filepath.Join(x.image.folder, m.name)))
	}
}

func (x *trial) prepareImage(kind imageKind) *image {
	ctx := x.t.Context()
	if kind == aged {
		x.cp2.raft, x.cp3.raft = eagerSnapshots, eagerSnapshots
	}
	x.start(x.founders()...)
	x.initCluster(ctx, x.cp3)
	x.join(ctx, x.cp2, x.cp3)
	x.join(ctx, x.cp1, x.cp3)
	if kind == bulky {
		x.fillLog()
	}
	x.change(ctx, 4)
	x.settle()
	x.stop(x.cp1)
	for range map[imageKind]int{restored: 2, aged: 1}[kind] {
		x.change(ctx, 3)
		x.restoreUntilDone(x.save())
	}
	x.change(ctx, 10)
	if kind == aged {
		x.awaitSecondSnapshot(x.cp2, x.cp3)
	}
	made := &image{saved: x.save()}
	x.change(ctx, 5)
	made.state = x.settle()
	x.stop(x.cp2, x.cp3)

	var err error
	made.folder, err = os.MkdirTemp(x.lane.folder, "image")
	x.must(err)
	for _, m := range x.founders() {
		x.must(copyTree(filepath.Join(made.folder, m.name), m.Member.DataDir))
	}
	return made
}

func (x *trial) awaitSecondSnapshot(machines ...*machine) {
	x.pollFor(x.t.Context(), raftSnapshotPeriod+*patience, "Raft writes a snapshot", func() error {
		if slices.ContainsFunc(machines, func(m *machine) bool { return len(snapshotsIn(m.Member.DataDir)) < 2 }) {
			return errors.New("there is no second one")
		}
		return nil
	})
}

// fillLog adds 25 MiB to the log, which is more than three quarters of smallLog, and leaves the state as
// it was.
func (x *trial) fillLog() {
	const entryBytes = 120 << 10
	apply := func(template string) {
		request := &slimcppb.ApplyFleetConfigRequest{Force: true, Config: &slimcppb.FleetConfig{
			RegistrationAuth: "none", Topology: &slimcppb.Topology{SegmentsTemplate: template},
		}}
		x.poll(x.t.Context(), "a fleet configuration is applied", func() error {
			ctx, cancel := context.WithTimeout(x.t.Context(), *patience)
			defer cancel()
			_, err := x.cp3.cluster.ApplyFleetConfig(ctx, request)
			return err
		})
	}
	for i := range 25 << 20 / entryBytes {
		apply(fmt.Sprintf("{# %d %s #}[]", i, strings.Repeat("x", entryBytes)))
	}
	apply("")
}

// copyTree copies a file or a directory, for its owner only.
func copyTree(to, from string) error {
	return filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := to + strings.TrimPrefix(path, from)
		if entry.IsDir() {
			return os.MkdirAll(target, 0o700)
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(target, content, 0o600)
	})
}
