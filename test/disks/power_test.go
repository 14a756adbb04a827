//go:build disks

package disks_test

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/test/disks/internal/volatile"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

// fate is what happens at a system call.
type fate int

const (
	proceed  fate = iota
	failSync      // the call, which is a sync, returns an error
	cutPower      // the power goes before the call has any effect
)

// outage is a loss of power that is waiting for its moment.
type outage struct {
	watched  *machine
	affected []*machine
	// decide is called for each sync, rename and removal of the watched machine, one at a time.
	decide func(*machine, syncs.Call) fate
	// cancel is called when the power goes.
	cancel context.CancelFunc
}

// power stands between the machines of a trial and their disks. No sync reaches the real disk, which makes
// a case quick and independent of what else the disk has to do.
type power struct {
	t *testing.T

	mu        sync.Mutex // guards the following fields, and the disks
	kinds     syncs.Kind // the calls that are intercepted
	disks     map[*machine]*volatile.Disk
	processes map[*machine]*os.Process
	off       map[*machine]bool
	outage    *outage
	// hindrances see each call first, and may block it. They run concurrently, and without mu.
	hindrances []func(*machine, syncs.Call)
}

func newPower(t *testing.T) *power {
	t.Helper()
	return &power{
		t: t, kinds: syncs.Sync,
		disks: map[*machine]*volatile.Disk{}, processes: map[*machine]*os.Process{}, off: map[*machine]bool{},
	}
}

// track begins to model the disks of machines that do not run yet.
func (p *power) track(machines []*machine) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kinds = syncs.Sync | syncs.WriteAt | syncs.Rename | syncs.Remove
	for _, m := range machines {
		if p.disks[m], err = volatile.Open(m.folder); err != nil {
			delete(p.disks, m)
			return err
		}
	}
	return nil
}

// intercept adds kinds of calls, for the programs that start from now on.
func (p *power) intercept(kinds syncs.Kind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kinds |= kinds
}

// hinder adds a function that sees each further call, and may block it.
func (p *power) hinder(hindrance func(*machine, syncs.Call)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hindrances = append(p.hindrances, hindrance)
}

// awaitHindrances returns when no hindrance blocks a call any more.
func (p *power) awaitHindrances(m *machine, call syncs.Call) {
	p.mu.Lock()
	hindrances := p.hindrances
	p.mu.Unlock()
	for _, hindrance := range hindrances {
		hindrance(m, call)
	}
}

func (p *power) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, disk := range p.disks {
		disk.Close()
	}
	clear(p.disks)
}

// starter returns the function that starts a machine's programs. One that starts without power ends at once.
func (p *power) starter(m *machine) func(*exec.Cmd) error {
	return func(cmd *exec.Cmd) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		err := syncs.Start(cmd, p.kinds, func(call syncs.Call) syncs.Answer { return p.answer(m, cmd, call) })
		if p.processes[m] = cmd.Process; err == nil && p.off[m] {
			_ = cmd.Process.Kill()
		}
		return err
	}
}

func (p *power) answer(m *machine, cmd *exec.Cmd, call syncs.Call) syncs.Answer {
	p.awaitHindrances(m, call)
	p.mu.Lock()
	defer p.mu.Unlock()
	failure := syncs.Answer{Errno: syscall.EIO}
	if p.off[m] || p.processes[m] != cmd.Process { // The caller has been killed.
		return failure
	}
	decided := proceed
	if o := p.outage; o != nil && o.watched == m && call.Kind != syncs.WriteAt {
		decided = o.decide(m, call)
	}
	switch disk := p.disks[m]; {
	case decided == cutPower:
		p.cutLocked()
		return failure
	case decided == failSync:
		p.check(disk.FailSync(call.Descriptor))
		return failure
	case disk != nil && call.Kind == syncs.Sync:
		p.check(disk.Sync(call.Descriptor, call.Path))
	case disk != nil && call.Kind == syncs.WriteAt:
		p.check(disk.Write(call.Descriptor, int(call.Offset), int(call.Bytes)))
	}
	return syncs.Answer{Skip: call.Kind == syncs.Sync}
}

// check fails the test for an error of a disk's model, unless the error means that the caller has ended.
func (p *power) check(err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ESRCH) && !errors.Is(err, fs.ErrPermission) {
		p.t.Errorf("the model of a disk has failed: %v", err)
	}
}

// syncsMetaPage reports whether a call completes a commit of bbolt, whose meta pages are the file's first
// two. Only an outage's decide may call it.
func (p *power) syncsMetaPage(m *machine, call syncs.Call) bool {
	return call.Kind == syncs.Sync && call.Path == m.Member.DataDir+"/"+logName && p.disks[m].IsDirty(call.Descriptor, 2)
}

func (p *power) arm(o *outage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outage = o
}

// cut brings the waiting outage about, unless its moment has come already.
func (p *power) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cutLocked()
}

func (p *power) cutLocked() {
	if p.outage == nil {
		return
	}
	for _, m := range p.outage.affected {
		if p.off[m] = true; p.processes[m] != nil {
			_ = p.processes[m].Kill() // It may have ended already.
		}
	}
	p.outage.cancel()
	p.outage = nil
}

func (p *power) isOff(m *machine) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.off[m]
}

// switchOn leaves on a machine's disk what the model keeps, and lets its programs run again. Its last
// process must have ended.
func (p *power) switchOn(m *machine, model volatile.Model, random *rand.Rand) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.off[m], p.processes[m] = false, nil
	return p.disks[m].LosePower(model, random)
}
