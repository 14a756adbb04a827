package process

import (
	"os"
	"testing"

	"github.com/prometheus/procfs"
)

// ProcessorSeconds returns the processor time that the process has used. It needs Linux.
func (p *Process) ProcessorSeconds(tb testing.TB) float64 {
	tb.Helper()
	return read(tb, p.Pid(), procfs.Proc.Stat).CPUTime()
}

// Megabytes returns the resident memory of the process, and the most that it has had.
func (p *Process) Megabytes(tb testing.TB) (now, peak float64) {
	tb.Helper()
	status := read(tb, p.Pid(), procfs.Proc.NewStatus)
	return float64(status.VmRSS) / 1e6, float64(status.VmHWM) / 1e6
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
