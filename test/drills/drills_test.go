//go:build drills

package drills_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	rows     = flag.String("drills.rows", "", "drills to run, as regular expressions for the first words of their names: 2,5-transit-killed/tls,.*fast")
	runs     = flag.Int("drills.runs", 1, "runs of each drill; the table has the medians")
	parallel = flag.Int("drills.parallel", 10, "pairs of applications that talk at one time, in the drills that run side by side")
	limit    = flag.Duration("drills.limit", time.Minute, "longest outage before a drill fails; three times as long for nodes without keepalives")
	other    = flag.String("drills.bin", "", "absolute path of a folder with the slim-cp to measure, in place of this checkout's")
	logs     = flag.String("drills.logs", "", "absolute path of a folder that gets the output of every program")

	upstreamNode = flag.String("drills.slim", "", "absolute path of upstream's program slim, which the guides' fleet then runs in place of slim-bindings")
)

// minWatch outlasts departure_grace, whose end changes links and routes once more.
const minWatch = 15 * time.Second

// binaries is set once, before any drill runs.
var binaries process.Binaries

// starting admits few labs to their start, which is when a drill needs a processor.
var starting = make(chan struct{}, 2)

func TestDrills(t *testing.T) {
	selected := selectDrills(t)
	prepare(t)
	results := map[string][]result{}
	var mu sync.Mutex
	// A drill needs processor time by its pairs of applications. Ten large drills side by side
	// would measure how long their programs wait for a processor.
	var running sync.WaitGroup
	pairs := semaphore.NewWeighted(int64(*parallel))
	// Those without keepalives take minutes, so they start first.
	for _, slow := range []bool{true, false} {
		for _, v := range slices.Repeat(selected, *runs) {
			if (v.profile == bare) != slow {
				continue
			}
			weight := int64(min(max(len(strings.Fields(v.talk)), 1), *parallel))
			must.Succeed(t, pairs.Acquire(t.Context(), weight))
			running.Go(func() {
				defer pairs.Release(weight)
				t.Run(v.String(), func(t *testing.T) {
					r := v.run(t)
					t.Log(strings.ReplaceAll(v.row([]result{r}), "\t", "  "))
					mu.Lock()
					defer mu.Unlock()
					results[v.String()] = append(results[v.String()], r)
				})
			})
		}
	}
	running.Wait()
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "DRILL\tRUNS\tLOST\tTWICE\tGAP\tLOSING\tWANTED\tRESULT\tSTATUS DURING THE GAP")
	for _, v := range selected {
		fmt.Fprintf(table, "%v\t%d\t%s\n", v, len(results[v.String()]), v.row(results[v.String()]))
	}
	must.Succeed(t, table.Flush())
}

// selectDrills returns the drills that the flags select.
func selectDrills(t *testing.T) (selected []variant) {
	if *runs < 1 || *parallel < 1 {
		t.Fatal("-drills.runs and -drills.parallel must be at least 1")
	}
	all := variants()
	for word := range strings.SplitSeq(*rows, ",") {
		pattern, err := regexp.Compile(`^(` + word + `)\b`)
		must.Succeed(t, err)
		before := len(selected)
		all = slices.DeleteFunc(all, func(v variant) bool {
			if pattern.MatchString(v.String()) {
				selected = append(selected, v)
				return true
			}
			return false
		})
		if len(selected) == before {
			t.Fatalf("-drills.rows: %q selects no further drill of %v", word, all)
		}
	}
	return selected
}

// prepare builds what is measured.
func prepare(t testing.TB) {
	if _, err := os.Stat(python); err != nil {
		t.Fatalf("%v: run \"make drills\", which installs it", err)
	}
	var err error
	if binaries = process.Binaries(*other); *other == "" {
		binaries, err = process.Build()
	} else {
		_, err = os.Stat(filepath.Join(*other, "slim-cp"))
	}
	must.Succeed(t, err)
	// The hosts of a lab reach only each other.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasSuffix(strings.ToLower(name), "_proxy") {
			must.Succeed(t, os.Unsetenv(name))
		}
	}
}

// result is what one run has shown.
type result struct {
	cost
	flows  bool     // messages flowed again
	status []string // each new answer of "slim-cp status" while messages were missing
}

func (v variant) run(t *testing.T) (r result) {
	l := func() *lab {
		starting <- struct{}{}
		defer func() { <-starting }()
		return startLab(t, v)
	}()
	l.await("the first messages", func() bool { return l.traffic.steady(time.Second) })
	if v.profile == restarted {
		l.restartReplicas()
	}
	if v.before != nil {
		v.before(l)
	}
	l.await("messages before the fault", func() bool { return time.Now().After(l.ready) && l.traffic.steady(2*time.Second) })

	began := time.Now()
	status := l.watchStatus()
	v.fault(l)
	over, within := time.Now(), *limit
	if v.then != nil {
		v.then(l)
	}
	if v.profile == bare {
		within *= 3
	}
	watch := cmp.Or(v.watch, minWatch)
	var ended time.Time
	r.flows = poll(max(watch+time.Second, within+2*recovered+underWay), func() bool {
		ended = time.Now().Add(-underWay)
		return time.Since(over) > watch && l.traffic.flowing(ended.Add(-2*recovered), ended)
	})
	r.status = status()
	if v.sporadic {
		over = over.Add(v.wanted - recovered)
	}
	r.cost = l.traffic.measure(began, over, ended)
	if v.then != nil {
		r.losing, r.late = 0, l.traffic.measure(over, over, ended).lost
	}
	switch {
	case !r.flows:
		t.Errorf("messages are still lost %v after the fault\n%s", ended.Sub(over).Round(time.Second), l.state())
	case r.late > 0:
		t.Errorf("%d messages were lost after messages had flowed again for %v\n%s", r.late, recovered, l.state())
	case r.lost > 0 && v.wanted == noLoss && v.sidecars != "":
		t.Errorf("%d messages were lost in spite of the sidecars\n%s", r.lost, l.state())
	}
	if v.once && r.duplicated > 0 {
		t.Errorf("%d messages arrived twice\n%s", r.duplicated, l.state())
	}
	return r
}

// warning matches the code of a warning, or its text if it has none.
var warning = regexp.MustCompile(`(?m)warning: (?:.*\[(\w+)\]|(.*))$`)

// watchStatus asks for the status whenever messages are missing, until its result is called.
func (l *lab) watchStatus() (end func() []string) {
	var said []string
	var watching sync.WaitGroup
	ctx, cancel := context.WithCancel(l.t.Context())
	watching.Go(func() {
		for tick := time.Tick(500 * time.Millisecond); ctx.Err() == nil; <-tick {
			if now := time.Now(); l.traffic.flowing(now.Add(-time.Second), now.Add(-500*time.Millisecond)) {
				continue
			}
			out, _ := l.ask(l.asked, "status", "-o", "wide", "--timeout", "1s") // the exit code repeats the verdict
			verdict, _, ok := strings.Cut(out, " at index ")
			if !ok {
				verdict = "no answer"
			}
			for _, match := range warning.FindAllStringSubmatch(out, -1) {
				if word := " [" + match[1] + match[2] + "]"; !strings.Contains(verdict, word) {
					verdict += word
				}
			}
			if !slices.Contains(said, verdict) {
				said = append(said, verdict)
			}
		}
	})
	return func() []string {
		cancel()
		watching.Wait()
		return said
	}
}

// row returns the medians of some runs as cells of the table.
func (v variant) row(results []result) string {
	if len(results) == 0 {
		return "-\t-\t-\t-\t-\tFAILED to start\t"
	}
	lost := median(results, func(r result) int { return r.lost })
	gap := median(results, result.gap)
	losing := median(results, func(r result) time.Duration { return r.losing })
	gaps, wanted, met := seconds(gap), seconds(v.wanted), max(gap, losing) <= v.wanted
	switch {
	case v.wanted == noLoss:
		wanted, met = "no loss", lost == 0
	case v.wantedFirst != 0:
		first := median(results, func(r result) time.Duration { return r.gaps[0] })
		middle := median(results, func(r result) time.Duration { return r.gaps[len(r.gaps)/2] })
		gaps = seconds(first) + "/" + seconds(middle) + "/" + gaps
		wanted, met = seconds(v.wantedFirst)+"/"+wanted, first <= v.wantedFirst && middle <= v.wanted
	}
	verdict := map[bool]string{true: "met", false: "missed"}[met]
	if v.wanted == 0 {
		wanted, verdict = "-", "-"
	}
	var status []string
	for _, r := range results {
		if !r.flows {
			verdict = "FAILED: no recovery"
		} else if r.late > 0 {
			verdict = "FAILED: lost later"
		}
		for _, said := range r.status {
			if !slices.Contains(status, said) {
				status = append(status, said)
			}
		}
	}
	return fmt.Sprintf("%d of %d\t%d\t%s\t%s\t%s\t%s\t%s", lost, median(results, func(r result) int { return r.sent }),
		median(results, func(r result) int { return r.duplicated }), gaps, seconds(losing), wanted, verdict, strings.Join(status, "; "))
}

func median[R any, T cmp.Ordered](results []R, of func(R) T) T {
	var values []T
	for _, r := range results {
		values = append(values, of(r))
	}
	slices.Sort(values)
	return values[len(values)/2]
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1fs", d.Seconds()) }
