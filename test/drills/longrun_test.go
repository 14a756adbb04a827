//go:build drills

package drills_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

var longRunTime = flag.Duration("longrun.time", 0, "how long TestLongRun lasts; connections reach their default age after two hours")

const (
	clientPeriod, channelPeriod = 2 * time.Second, 15 * time.Second
	// longestChorePeriod leaves a long run time in which nothing is done to the fleet.
	longestChorePeriod = 5 * time.Minute
	// hubAdmin is where the active hub's sidecar serves its metrics.
	hubAdmin = "127.0.0.1:26361"
)

// The fleet of the guides runs in real time, while agents and channels come and go and an operator does routine
// maintenance. The active hub, cp-1 and the site of two pods are never restarted, so their connections grow old.
func TestLongRun(t *testing.T) {
	if *longRunTime == 0 {
		t.Skip(`"make long-run" runs this`)
	}
	prepare(t)
	f := startOldFleet(newGuideLab(t))
	f.shell(f.active, fmt.Sprintf(`echo 'admin: %q' >> /etc/slim/sidecar.yaml; systemctl restart slim-cp-sidecar`, hubAdmin))
	f.shell(f.desk, wholeFleet)
	lasting, spare := f.nodes[:len(f.nodes)-1], f.nodes[len(f.nodes)-1]
	f.settle(lasting)
	links := f.linksOfPodsWithActiveHub()

	stopVisits := f.startVisits(lasting)
	defer stopVisits()
	chores := f.chores()
	ticks := time.Tick(min(*longRunTime/time.Duration(len(chores)+1), longestChorePeriod))
	for round := 0; time.Since(f.began) < *longRunTime && !t.Failed(); round++ {
		f.logUsage()
		next := chores[round%len(chores)]
		next.do()
		f.shell(f.desk, wholeFleet)
		f.expectHealth(next.name)
		<-ticks
	}
	stopVisits()

	f.logUsage()
	f.startCrowd(spare)
	f.expectNewClients("the whole run")
	f.expectHealth("the whole run")
	if now := f.linksOfPodsWithActiveHub(); len(links) != 1 || !slices.Equal(now, links) {
		t.Errorf("the link between the pods and the active hub was %q, and is %q", links, now)
	}
}

type maintenance struct {
	name string
	do   func()
}

func (f *oldFleet) chores() []maintenance {
	day := &patchDay{guideLab: f.guideLab, check: wholeFleet}
	reboot := func(c *computer) func() { return func() { day.reboot(c, day.expectNoRisk) } }
	at := func(c *computer, script string) func() { return func() { f.shell(c, script) } }
	return []maintenance{
		{"a backup", at(f.desk, "rm -f backup.snapshot; slim-cp snapshot save backup.snapshot")},
		{"a reboot of the spare", reboot(f.spare)},
		{"a transfer of the leadership", at(f.desk, "slim-cp cluster transfer-leader cp-2")},
		{"a reboot of the leader", reboot(f.cluster[1])},
		{"a reboot of another replica", reboot(f.cluster[2])},
		{"the return of the oldest replica as the leader", at(f.desk, "slim-cp cluster transfer-leader cp-1")},
		{"new certificates", f.renewCertificates},
		{"a restart of a site's sidecar", at(f.berlin, "systemctl restart slim-cp-sidecar")},
	}
}

func (f *oldFleet) linksOfPodsWithActiveHub() (ids []string) {
	for line := range strings.Lines(f.shell(f.desk, "slim-cp link list -o wide")) {
		if strings.Contains(line, " paris/") && strings.Contains(line, " hub-a/") {
			ids = append(ids, strings.Fields(line)[0])
		}
	}
	return ids
}

// startVisits lets new clients call, and new channels with MLS meet, until its result is called.
func (f *oldFleet) startVisits(nodes []*machine) (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var visits sync.WaitGroup
	keep := func(kind string, period time.Duration, visit func(at []*machine) error) {
		visits.Go(func() {
			random, done, repeated := rand.New(rand.NewPCG(uint64(period), 0)), 0, 0
			for ticks := time.Tick(period); ctx.Err() == nil; <-ticks {
				// A visit that meets a chore may fail, but the same visit must soon work.
				at, began := draw(random, 3, nodes), time.Now()
				for err := visit(at); err != nil; err = visit(at) {
					if repeated++; time.Since(began) > setupTime {
						f.t.Errorf("%s have failed for %v: %v", kind, setupTime, err)
						return
					}
					f.t.Logf("a visit is repeated: %v", err)
				}
				done++
			}
			f.t.Logf("%d %s have come and gone, with %d repeats", done, kind, repeated)
		})
	}
	keep("clients", clientPeriod, func(at []*machine) error { return callOnce(at[0], f.newTag(), serverOf(at[1])) })
	keep("channels", channelPeriod, func(at []*machine) error { return meet("demo/rooms/", f.newTag(), at) })
	return func() {
		cancel()
		visits.Wait()
	}
}

// logUsage prints what must level off, of the programs that are never restarted.
func (f *oldFleet) logUsage() {
	usage := func(c *computer, unit, metrics string) string {
		files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", c.units[unit].Pid()))
		must.Succeed(f.t, err)
		resident, _ := c.units[unit].Megabytes(f.t)
		text := fmt.Sprintf("%.0f MB resident, %d files", resident, len(files))
		if metrics == "" {
			return text
		}
		series := scrape.Parse(f.t, metrics).Series
		// The goal of the next collection follows the live heap, whereas the heap itself rises and falls.
		return text + fmt.Sprintf(", a heap goal of %.0f MB, %.0f goroutines", series["go_memstats_next_gc_bytes"]/1e6, series["go_goroutines"])
	}
	const curl = "curl --silent --show-error --fail --max-time 10 "
	ofReplica := f.shell(f.desk, "(cd operators/admin; "+curl+"--cacert ca.pem --cert operator.pem --key operator.key https://cp-1.example.org:50054/metrics)")
	ofSidecar := f.shell(f.active, curl+"http://"+hubAdmin+"/metrics")
	f.t.Logf("after %v\n  cp-1: %s\n  the hub's sidecar: %s\n  the hub's node: %s", time.Since(f.began).Round(time.Minute),
		usage(f.cluster[0], "slim-cp", ofReplica), usage(f.active, "slim-cp-sidecar", ofSidecar), usage(f.active, "slim-cp-node", ""))
}
