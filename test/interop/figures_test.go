//go:build interop

package interop_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// measurement is one figure of the comparison with upstream.
type measurement struct {
	what  string
	value float64
	// missing is the reason if there is no value.
	missing string
}

func (m measurement) String() string {
	if m.missing != "" {
		return fmt.Sprintf("  %-48s no result: %s", m.what, m.missing)
	}
	return fmt.Sprintf("  %-48s %10.3f", m.what, m.value)
}

// beside adds the ratio to the same figure of another control plane, or the reason why there is none.
func (m measurement) beside(name string, other measurement) string {
	switch {
	case m.missing != "":
		return m.String()
	case other.missing != "":
		return fmt.Sprintf("%v   no ratio: %s has no result", m, name)
	case other.value == 0:
		return fmt.Sprintf("%v   no ratio: %s has 0", m, name)
	}
	return fmt.Sprintf("%v   ratio %.3f", m, m.value/other.value)
}

// restartFigures takes the lost messages and the longest gap of the restarts from which a fleet has recovered.
func restartFigures(restarts, recovered, lost int, gap time.Duration) []measurement {
	mean := measurement{what: "a restart: lost of 20 messages a second"}
	longest := measurement{what: "a restart: longest gap, s"}
	if recovered == 0 {
		mean.missing = fmt.Sprintf("the messages have not resumed within %v of the first restart", appAnswer)
		longest.missing = mean.missing
	} else {
		mean.value, longest.value = float64(lost)/float64(recovered), gap.Seconds()
	}
	return []measurement{{what: fmt.Sprintf("recoveries in a row, of %d restarts", restarts), value: float64(recovered)}, mean, longest}
}

// idleLoad has the cores that an idle control plane has used in each second.
type idleLoad []float64

func (l idleLoad) mean() (cores float64) {
	for _, second := range l {
		cores += second / float64(len(l))
	}
	return cores
}

// without takes from the CPU seconds of some period what idling costs in that time. It takes the
// median second for that, since the mean includes periodic work that a short period may not have.
func (l idleLoad) without(what string, used float64, period time.Duration) measurement {
	idling := slices.Sorted(slices.Values(l))[len(l)/2] * period.Seconds()
	if used <= idling {
		return measurement{what: what, missing: fmt.Sprintf("it took %.3f s, and idling alone takes %.3f s", used, idling)}
	}
	return measurement{what: what, value: used - idling}
}

func TestFigureWithoutAResultSaysWhy(t *testing.T) {
	never, lossless, lossy := restartFigures(5, 0, 0, 0), restartFigures(5, 5, 0, time.Second), restartFigures(5, 2, 84, 2*time.Second)
	for _, c := range []struct{ line, end string }{
		{never[0].String(), " 0.000"},
		{never[1].String(), "no result: the messages have not resumed within 20s of the first restart"},
		{never[2].beside("upstream", lossy[2]), "no result: the messages have not resumed within 20s of the first restart"},
		{lossy[1].beside("upstream", never[1]), " 42.000   no ratio: upstream has no result"},
		{lossy[1].beside("upstream", lossless[1]), " 42.000   no ratio: upstream has 0"},
		{lossless[2].beside("upstream", lossy[2]), " 1.000   ratio 0.500"},
		{idleLoad{0.1}.without("start", 0.25, 3*time.Second).String(), "no result: it took 0.250 s, and idling alone takes 0.300 s"},
	} {
		if !strings.HasSuffix(c.line, c.end) {
			t.Errorf("%q does not end with %q", c.line, c.end)
		}
	}
}

func TestIdlingDoesNotCountForAStart(t *testing.T) {
	idle := idleLoad{0.1, 0.7, 0.1} // with one sweep
	if got := idle.without("start", 0.5, 3*time.Second).value; math.Abs(got-0.2) > 1e-9 {
		t.Errorf("the start took %v s, want 0.2", got)
	}
	if got := idle.mean(); math.Abs(got-0.3) > 1e-9 {
		t.Errorf("idling takes %v cores, want 0.3", got)
	}
}
