package process

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// ProcessorSeconds returns the processor time that the process has used. It needs Linux.
func (p *Process) ProcessorSeconds(tb testing.TB) float64 {
	tb.Helper()
	const user, system, ticksPerSecond = 11, 12, 100
	return (p.figure(tb, "stat", ") ", user) + p.figure(tb, "stat", ") ", system)) / ticksPerSecond
}

// Megabytes returns a figure of /proc/PID/status, such as VmRSS.
func (p *Process) Megabytes(tb testing.TB, field string) float64 {
	tb.Helper()
	return p.figure(tb, "status", field+":", 0) * 1024 / 1e6
}

// figure returns the nth word after a mark in a file of /proc.
func (p *Process) figure(tb testing.TB, file, mark string, nth int) (value float64) {
	tb.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.Pid(), file))
	if err != nil {
		tb.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), mark)
	if _, err := fmt.Sscan(strings.Fields(rest)[nth], &value); err != nil {
		tb.Fatal(err)
	}
	return value
}
