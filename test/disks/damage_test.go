//go:build disks

package disks_test

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
)

// role is what the damaged replica, which is always cp-3, does in the cluster.
type role string

const (
	follows       role = "a follower"
	leadsLagging  role = "a leader that feeds a lagging replica"
	leadsNewcomer role = "a leader that feeds a newcomer"
)

// leadTime is how long a damaged replica gets to win an election and feed cp-1, before cp-2 is started.
// The case does not fail when that time is over.
const leadTime = 10 * time.Second

// damage is something that happens to a file of cp-3.
type damage struct {
	image  imageKind
	role   role
	target target
	edit   edit
}

func drawDamage(name string, random *rand.Rand) testCase {
	d := damage{
		image: pick(random, logged, logged, restored, restored, restored, aged, aged),
		role:  pick(random, follows, leadsLagging, leadsNewcomer),
	}
	targets := []target{logFile, logFile, logFile, smallFile, smallFile}
	if d.image != logged {
		targets = append(targets, snapshotMeta, snapshotMeta, snapshotState, anySnapshotFile)
	}
	d.target = pick(random, targets...)
	if random.IntN(25) == 0 {
		return testCase{name: name, run: hang{atLeader: d.role != follows, after: random.IntN(4)}.run}
	}
	if random.IntN(5) == 0 {
		d.edit = pick(random, deleteFile, deleteFile, replaceWithOlder, replaceWithOlder, overwriteWithOlder, truncate, zeroPage, flipBit)
		if random.IntN(4) == 0 {
			d.target, d.edit = pick(random, snapshotFolder, snapshotFolder, dataDirectory), pick(random, deleteFile, replaceWithOlder)
		}
		return testCase{name: name, run: d.runLive}
	}
	switch d.target.name {
	case logFile.name:
		d.edit = pick(random, flipBit, flipInEntry, flipInEntry, flipInTerm, flipInTerm, flipInVote, flipInPageHeader, flipInPageHeader, zeroPage, truncate, deleteFile)
	case snapshotState.name:
		d.edit = pick(random, flipBit, flipBit, zeroPage, truncate, deleteFile)
	default:
		d.edit = pick(random, flipBit, flipBit, flipBit, flipDigit, flipDigit, flipDigit, zeroPage, truncate, deleteFile)
	}
	return testCase{name: name, run: d.run}
}

func (d damage) apply(x *trial) {
	name := d.target.choose(x.random, x.cp3.Member.DataDir)
	file := victim{
		path: filepath.Join(x.cp3.Member.DataDir, name), older: filepath.Join(x.image.folder, x.cp3.name, name),
		disk: x.cp3.folder, random: x.random,
	}
	what, err := d.edit(file)
	x.must(err)
	x.note("%s %s: %s", name, time.Now().Format("at 15:04:05.000"), what)
	x.cp3.harm = judge.Damaged
}

// run damages the replica while it is stopped.
func (d damage) run(x *trial) {
	x.kind = "damage of " + d.target.name
	x.note("damage of a stopped replica, which is to be %s", d.role)
	x.load(d.image)
	d.apply(x)
	if d.role == follows {
		x.cp3.raft = reluctant
	}
	x.start(x.cp3)
	x.awaitStart(x.cp3)
	x.start(x.cp1)
	if d.role != follows {
		x.letLead()
	}
	x.start(x.cp2)
	d.addNewcomer(x)
	x.settle()
}

// letLead waits until cp-3 has fed cp-1, or has given up. cp-1 lags and cp-2 is down, so only cp-3 can lead.
func (x *trial) letLead() {
	began := time.Now()
	x.pollFor(x.t.Context(), leadTime+*patience, "cp-3 leads", func() error {
		if !x.cp3.runsNow() || x.cp3.asksForRepair() || time.Since(began) > leadTime {
			return nil
		}
		_, err := x.read(x.t.Context(), x.cp1)
		return err
	})
}

func (d damage) addNewcomer(x *trial) {
	if d.role == leadsNewcomer {
		x.start(x.cp4)
		x.join(x.t.Context(), x.cp4, x.cp2)
	}
}

// runLive damages the replica while it runs. Only one other replica runs then, so no change is acknowledged
// without the damaged one. The third replica is fed afterwards, and at last the damaged one is restarted.
func (d damage) runLive(x *trial) {
	ctx := x.t.Context()
	x.kind = "live damage of " + d.target.name
	x.note("damage of a running replica, which is %s", d.role)
	x.load(d.image)
	if d.role == follows {
		x.cp3.raft = reluctant
	} else {
		x.cp2.raft = reluctant
	}
	x.start(x.cp2, x.cp3)
	x.change(ctx, 2)
	x.settle()
	x.cp2.raft, x.cp3.raft = usualTimeouts, usualTimeouts

	d.apply(x)
	if name := x.nextName(); x.add(ctx, x.cp2, name) == nil && !x.anyFileHas(x.cp3.Member.DataDir, name) {
		x.fail("cp-3 has acknowledged %s, which is in none of its files", name)
	}
	x.start(x.cp1)
	d.addNewcomer(x)
	x.settle()

	x.stop(x.cp3)
	x.note("it is restarted")
	x.start(x.cp3)
	x.settle()
}

func isLog(entry fs.DirEntry) bool { return entry.Name() == logName }

// anyFileHas reports whether a text is in a file below a folder. Neither the log nor a snapshot is compressed.
func (x *trial) anyFileHas(folder, text string) (found bool) {
	x.must(filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !strings.HasSuffix(path, ".log") {
			var content []byte
			content, err = os.ReadFile(path)
			found = found || bytes.Contains(content, []byte(text))
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}))
	return found
}
