package process

import (
	"os"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// ProcessorSeconds returns the processor time that the process has used. It needs Linux.
func (p *Process) ProcessorSeconds(tb testing.TB) float64 {
	tb.Helper()
	// This is the clock of clock_getcpuclockid(3). It counts nanoseconds, and /proc only hundredths of a second.
	const schedulerClock = 2
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^p.Pid()<<3|schedulerClock), &used); err != nil {
		tb.Fatalf("the processor time of process %d: %v", p.Pid(), err)
	}
	return time.Duration(used.Nano()).Seconds()
}

// Megabytes returns the resident memory of the process, and the most that it has had.
func (p *Process) Megabytes(tb testing.TB) (now, peak float64) {
	tb.Helper()
	status := read(tb, p.Pid(), procfs.Proc.NewStatus)
	return float64(status.VmRSS) / 1e6, float64(status.VmHWM) / 1e6
}

// OwnMegabytes returns two figures that can be added up over processes of one program. The proportional
// set size (PSS) divides each resident page among the processes that share it, and anonymous memory
// leaves out the pages of files.
func (p *Process) OwnMegabytes(tb testing.TB) (proportional, anonymous float64) {
	tb.Helper()
	pss := read(tb, p.Pid(), procfs.Proc.ProcSMapsRollup).Pss
	return float64(pss) / 1e6, float64(read(tb, p.Pid(), procfs.Proc.NewStatus).RssAnon) / 1e6
}

// FamilySeconds returns the processor time of this process, and that of its running children.
func FamilySeconds(tb testing.TB) (own, children float64) {
	tb.Helper()
	all, err := procfs.AllProcs()
	if err != nil {
		tb.Skip(err)
	}
	for _, proc := range all {
		if stat, err := proc.Stat(); err == nil && stat.PPID == os.Getpid() {
			children += stat.CPUTime()
		}
	}
	return read(tb, os.Getpid(), procfs.Proc.Stat).CPUTime(), children
}

func read[T any](tb testing.TB, pid int, file func(procfs.Proc) (T, error)) (content T) {
	tb.Helper()
	proc, err := procfs.NewProc(pid)
	if err == nil {
		content, err = file(proc)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return content
}
