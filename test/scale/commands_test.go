//go:build e2e

package scale_test

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var only = flag.String("only", "", "pattern for the commands and pages that BenchmarkCommands times")

// reads are the commands that only read. changes are pairs of commands, of which the second takes the first back.
var (
	reads = []string{
		"status", "cluster status", "node list", "group list", "link list", "segment list", "name list", "route list",
		"route list -g site-1", "route list -n site-1/node", "connection list -n hub-a/node", "node show hub-a/node",
		"events", "audit list", "eviction list", "invitation list", "topology show", "whoami", "log-level",
		"explain link hub-a site-1", "explain route org/site-2/app-1 site-1", "snapshot save state.snapshot",
		"group evict hub-a --dry-run", // It compares the paths of all pairs of groups.
	}
	changes = [][2]string{
		{"group add spare " + secretOf("spare") + " --force", "group remove spare"},
		{"node evict spare/node --force", "node allow spare/node"},
	}
	pages = []string{
		"cluster", "status", "map", "groups", "nodes", "links", "names", "routes", "segments", "rules", "events", "audit", "help",
		"group?group=site-1", "node?node=site-1/node", "link?a=hub-a&b=site-1", "name?name=org/site-2/app-1",
		"instances?name=org/site-2/app-1", "routes?group=site-1", "routes?q=app-3&sort=-name", "explain?name=org/site-2/app-1&group=site-1",
	}
)

// cost is the least that a command or a page's request took in several runs.
type cost struct {
	what                string
	client, replica     float64 // processor time in ms
	clientMB, replicaMB float64 // the peak, and by how much the replica's rose
	wall                float64 // ms
}

// BenchmarkCommands times each command in each format, and each request of the console. The last size has
// too many routes for an earlier version to list.
func BenchmarkCommands(b *testing.B) {
	binaries := must.Value(process.Build())
	for _, size := range [][2]int{{5, 25}, {200, 1000}, {200, 10_000}} {
		b.Run(fmt.Sprintf("%d-sites-%d-names", size[0], size[1]), func(b *testing.B) {
			var old, now []cost
			if *before != "" {
				b.Run("before", func(b *testing.B) { old = costsOf(b, process.Binaries(*before), size, size[1] < 10_000) })
			}
			b.Run("now", func(b *testing.B) { now = costsOf(b, binaries, size, true) })
			printCosts(now, old)
		})
	}
}

func printCosts(now, old []cost) {
	fmt.Printf("  %-58s %9s %9s %9s %9s %9s   ratios of client ms, client MB, replica ms\n", "", "wall ms", "client ms", "client MB", "repl. ms", "repl. +MB")
	for _, c := range now {
		fmt.Printf("  %-58.58s %9.1f %9.1f %9.1f %9.1f %9.1f", c.what, c.wall, c.client, c.clientMB, c.replica, c.replicaMB)
		if at := slices.IndexFunc(old, func(o cost) bool { return o.what == c.what }); at >= 0 && old[at].client > 0 {
			fmt.Printf("   %5.2f %5.2f %5.2f", c.client/old[at].client, c.clientMB/old[at].clientMB, c.replica/old[at].replica)
		} else if at >= 0 {
			fmt.Printf("   %17.2f", c.replica/old[at].replica)
		}
		fmt.Println()
	}
}

func costsOf(b *testing.B, binaries process.Binaries, size [2]int, allRoutes bool) (costs []cost) {
	f := newHubFleet(b, (&run{B: b}).limited(binaries), 1, size[0], size[1])
	f.moveBy(f.boot)
	f.awaitWhole()
	f.awaitQuiet()
	t := &timer{B: b, replica: f.members[0], program: filepath.Join(b.TempDir(), "slim-cp"), folder: b.TempDir()}
	// Both versions run from a copy, since the way that a file was written changes its resident size by 6 MB.
	if err := os.WriteFile(t.program, must.Value(os.ReadFile(binaries.Path("slim-cp"))), 0o700); err != nil { //nolint:gosec // It is a program.
		b.Fatal(err)
	}
	add := func(what string, pause time.Duration, do func() (client, clientMB float64)) {
		if regexp.MustCompile(*only).MatchString(what) {
			costs = append(costs, t.least(what, pause, do))
		}
	}
	for _, line := range reads {
		for _, format := range []string{"table", "wide", "json", "yaml", "name", "protojson"} {
			if line != "route list" || allRoutes {
				add(line+" -o "+format, 0, func() (float64, float64) { return t.run(line + " -o " + format) })
			}
		}
	}
	for _, pair := range changes {
		add(pair[1]+", and before it the opposite", 0, func() (float64, float64) {
			first, _ := t.run(pair[0])
			second, peak := t.run(pair[1])
			return first + second, peak
		})
	}
	for _, page := range pages {
		add("console: "+page, 550*time.Millisecond, func() (float64, float64) { return t.get(page) }) // The replica caches an answer for less.
	}
	if allRoutes {
		add("whoami, during route list", 0, t.runDuringList)
	}
	return costs
}

type timer struct {
	*testing.B
	replica         *process.Replica
	program, folder string
}

// least runs something up to nine times, or for a second.
func (t *timer) least(what string, pause time.Duration, do func() (client, clientMB float64)) cost {
	var all []cost
	resetPeak(t, t.replica)
	resident, _ := t.replica.Megabytes(t)
	for start := time.Now(); len(all) < 9 && time.Since(start) < time.Second; {
		<-time.After(pause)
		c, began, used := cost{what: what}, time.Now(), t.replica.ProcessorSeconds(t)
		c.client, c.clientMB = do()
		c.wall, c.replica = 1000*time.Since(began).Seconds(), 1000*(t.replica.ProcessorSeconds(t)-used)
		all = append(all, c)
	}
	best := all[0]
	for _, c := range all {
		best.client, best.clientMB = min(best.client, c.client), min(best.clientMB, c.clientMB)
		best.wall, best.replica = min(best.wall, c.wall), min(best.replica, c.replica)
	}
	_, peak := t.replica.Megabytes(t)
	best.replicaMB = max(0, peak-resident)
	return best
}

// command runs slim-cp below GNU time. A child's own figure for its peak memory would include this large
// process, from which it was forked.
func (t *timer) command(line string) (command *exec.Cmd, said *bytes.Buffer) {
	args := slices.Concat([]string{"-f", "%M", t.program}, strings.Fields(line), []string{"--server", t.replica.Northbound, "--timeout", "10m"})
	command, said = exec.CommandContext(t.Context(), "time", args...), &bytes.Buffer{} //nolint:gosec // The lines are those above.
	command.Dir, command.Stderr, command.Env = t.folder, said, append(os.Environ(), "HOME="+t.folder)
	return command, said
}

func (t *timer) run(line string) (milliseconds, megabytes float64) {
	command, said := t.command(line)
	if err := command.Run(); err != nil {
		t.Fatalf("%s: %v: %s", line, err, said)
	}
	words := strings.Fields(said.String())
	kibibytes := must.Value(strconv.ParseFloat(words[len(words)-1], 64))
	return 1000 * (command.ProcessState.UserTime() + command.ProcessState.SystemTime()).Seconds(), kibibytes * 1024 / 1e6
}

// runDuringList returns, in place of the client's time, the longest wait of a small call while all routes are listed.
func (t *timer) runDuringList() (milliseconds, megabytes float64) {
	list, said := t.command("route list -o name")
	done := make(chan error, 1)
	go func() { done <- list.Run() }()
	for {
		began := time.Now()
		_, megabytes = t.run("whoami")
		milliseconds = max(milliseconds, 1000*time.Since(began).Seconds())
		select {
		case err := <-done:
			if err != nil {
				t.Fatalf("%v: %s", err, said)
			}
			return milliseconds, megabytes
		default:
		}
	}
}

func (t *timer) get(page string) (_, _ float64) {
	request := must.Value(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+t.replica.Admin+"/console/api/"+page, nil))
	response := must.Value(http.DefaultClient.Do(request))
	defer response.Body.Close()
	if body := must.Value(io.ReadAll(response.Body)); response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s: %.200s", page, response.Status, body)
	}
	return 0, 0
}
