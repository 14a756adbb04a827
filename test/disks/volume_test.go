//go:build disks

package disks_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/disks/internal/mounts"
)

// wrongDirectoryTime is how long a replica that need not stop is watched with a wrong directory. It checks
// its files every 2 s, and asks for a repair for up to 10 s.
const wrongDirectoryTime = 15 * time.Second

func drawVolume(name string, random *rand.Rand) testCase {
	if random.IntN(2) == 0 {
		return testCase{name: name, run: lateVolumes{
			count: 1 + random.IntN(3), discovery: pick(random, byOperator, byJoinList, byBootstrap, byBootstrap), together: random.IntN(2) == 0,
		}.run}
	}
	return testCase{name: name, run: swappedVolume{
		with:     pick(random, emptyDirectory, olderCopy, otherReplicas, otherClusters, otherClusters),
		atLeader: random.IntN(2) == 0, byMount: random.IntN(2) == 0, startsThere: random.IntN(3) > 0,
	}.run}
}

// cover puts another directory at the path of a replica's data directory, and returns the function that
// undoes that. The replica must leave that directory alone until its next start. Without the right to
// mount, the directories are renamed.
func (x *trial) cover(m *machine, with string, byMount bool) (uncover func()) {
	path, covered := m.Member.DataDir, filepath.Join(m.folder, "covered")
	m.unopened = x.list(with)
	m.harm = max(m.harm, judge.Interrupted)
	if byMount && errNoMounts == nil {
		x.note("a directory is mounted on that of %s %s", m.name, time.Now().Format("at 15:04:05.000"))
		x.must(mounts.Bind(with, path))
		uncover = sync.OnceFunc(func() { x.must(mounts.Unbind(path)) })
		x.t.Cleanup(uncover)
		return uncover
	}
	x.note("a directory is renamed to that of %s %s", m.name, time.Now().Format("at 15:04:05.000"))
	x.must(os.Rename(path, covered))
	x.must(os.Rename(with, path))
	return func() {
		x.must(os.Rename(path, with))
		x.must(os.Rename(covered, path))
	}
}

// awaitStop waits until replicas have stopped by themselves, and leaves them down.
func (x *trial) awaitStop(machines ...*machine) {
	for _, m := range machines {
		m.staysDown = true
	}
	for _, m := range machines {
		x.poll(x.t.Context(), m.name+" stops, since its path leads to a replica's files", func() error { return unless(!m.started, "it runs") })
		m.staysDown = false
	}
}

// lateVolumes are the volumes of replicas that start on their empty mount points.
type lateVolumes struct {
	count     int
	discovery discovery
	together  bool // otherwise each replica is back before the next volume is mounted
}

func (l lateVolumes) run(x *trial) {
	x.kind = "volumes that are mounted late"
	x.note("%d volumes are mounted late; together: %t", l.count, l.together)
	x.load(pick(x.random, logged, restored))
	x.setDiscovery(l.discovery)
	late := x.founders()
	x.random.Shuffle(len(late), func(i, j int) { late[i], late[j] = late[j], late[i] })
	late = late[:l.count]
	volumeOf := func(m *machine) string { return filepath.Join(m.folder, "volume") }
	for _, m := range late {
		x.must(os.Rename(m.Member.DataDir, volumeOf(m)))
		x.must(os.Mkdir(m.Member.DataDir, 0o700))
	}
	x.start(x.founders()...)
	for _, m := range x.founders() {
		x.awaitStart(m)
	}
	formsCluster := l.count == len(x.founders()) && l.discovery == byBootstrap
	if formsCluster {
		x.awaitEmptyCluster()
	}

	for len(late) > 0 {
		if len(late) == 1 && l.discovery != byOperator && !formsCluster {
			x.settle() // The other two are a majority, so it replaces its member, and its volume is outdated.
			late[0].harm = judge.Damaged
		}
		next := late[:1]
		if l.together {
			next = late
		}
		for _, m := range next {
			x.cover(m, volumeOf(m), true)
		}
		x.awaitStop(next...)
		x.start(next...)
		for _, m := range next {
			x.awaitStart(m)
		}
		late = late[len(next):]
	}
	x.settle()
	x.restartAll()
}

// awaitEmptyCluster waits until the replicas have formed another cluster, and gives it a change that the
// real one must never have.
func (x *trial) awaitEmptyCluster() {
	for _, m := range x.founders() {
		x.poll(x.t.Context(), m.name+" votes in an empty cluster", func() error {
			_, row, err := m.status(x.t.Context())
			return unless(isHealthyVoter(row), fmt.Sprintf("status: %v, %v", row, err))
		})
	}
	x.poll(x.t.Context(), "the empty cluster takes a change", x.atAny(func(m *machine) error {
		ctx, cancel := context.WithTimeout(x.t.Context(), callTimeout)
		defer cancel()
		_, err := m.control.AddSegment(ctx, &controlplanepb.AddSegmentRequest{Name: "of-the-empty-cluster"})
		return err
	}))
}

// restartAll shows that the disks have what the replicas serve.
func (x *trial) restartAll() {
	x.note("all are restarted")
	x.stop(x.founders()...)
	x.start(x.founders()...)
	x.settle()
}

// substitute is a directory that takes the place of a replica's own.
type substitute string

const (
	emptyDirectory substitute = "an empty one"
	olderCopy      substitute = "an older copy"
	otherReplicas  substitute = "another replica's"
	otherClusters  substitute = "another cluster's"
)

// swappedVolume is another directory at the path of a running replica's.
type swappedVolume struct {
	with              substitute
	atLeader, byMount bool
	// startsThere is true if the replica is started with the substitute. If it cannot vote with that, or is
	// not started with it, an operator puts its own directory back.
	startsThere bool
}

func (s swappedVolume) run(x *trial) {
	x.kind = "a directory that is swapped for " + string(s.with)
	x.note("%s; at the leader: %t", x.kind, s.atLeader)
	x.load(logged)
	if s.with == otherClusters {
		x.imageOf(restored) // Its preparation needs the lane's ports.
	}
	if s.with == emptyDirectory && s.startsThere {
		x.setDiscovery(pick(x.random, byJoinList, byBootstrap))
	} else {
		x.setDiscovery(pick(x.random, byOperator, byBootstrap))
	}
	x.start(x.founders()...)
	x.settle()
	m := x.awaitLeader()
	if !s.atLeader {
		m = x.followerOf(m)
	}

	m.staysDown = true
	uncover := x.cover(m, s.prepare(x, m), s.byMount)
	x.change(x.t.Context(), 3)
	if s.with == emptyDirectory {
		x.watch(wrongDirectoryTime, func() bool { return !m.started })
		x.stop(m)
		m.staysDown = false
	} else {
		x.awaitStop(m)
	}

	switch {
	case !s.startsThere:
		uncover()
	case s.with == olderCopy:
		m.harm = judge.Damaged
	case s.with != emptyDirectory:
		x.startWithStrangersFiles(m)
		uncover()
	}
	x.start(m)
	x.settle()
	x.restartAll()
}

// prepare makes the substitute on a replica's machine, and returns its path.
func (s swappedVolume) prepare(x *trial, m *machine) string {
	path := filepath.Join(m.folder, "substitute")
	switch s.with {
	case emptyDirectory:
		x.must(os.Mkdir(path, 0o700))
	case olderCopy:
		x.must(copyTree(path, filepath.Join(x.image.folder, m.name)))
	case otherReplicas:
		others := slices.DeleteFunc(x.founders(), func(other *machine) bool { return other == m })
		x.must(copyTree(path, filepath.Join(x.image.folder, pick(x.random, others...).name)))
	case otherClusters:
		x.must(copyTree(path, filepath.Join(x.imageOf(restored).folder, m.name)))
		if file := pick(x.random, "", logName, identityName); file != "" { // The other file still names the cluster.
			x.note("its %s is cut", file)
			x.must(os.Truncate(filepath.Join(path, file), 10))
		}
	}
	return path
}

// startWithStrangersFiles runs a replica once with files that are not its own. It may stop or wait, but
// must set nothing aside.
func (x *trial) startWithStrangersFiles(m *machine) {
	x.note("it is started with that directory")
	x.start(m)
	m.started = false // The rule for stops does not apply, and no client of this cluster calls it.
	x.watch(wrongDirectoryTime, m.Exited)
	if m.Exited() {
		if err := judge.CheckStop(m.Wait(x.t, *patience), outputOf(m.Process)); err != nil {
			x.fail("%s: %v", m.name, err)
		}
	}
	m.Kill(x.t)
	x.judgeSetAside()
}
