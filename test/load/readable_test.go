package load_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// operate returns all that a command of slim-cp prints.
func (r *replica) operate(t *testing.T, line string, code int) string {
	t.Helper()
	var output strings.Builder
	root := &cobra.Command{Use: "slim-cp"}
	root.AddCommand(cli.NewCommands(cli.Options{})...)
	root.SetOut(&output)
	root.SetErr(&output)
	root.SetArgs(append(strings.Fields(line), "--timeout", "3m", "--server", r.northbound))
	if got := cli.Execute(t.Context(), root); got != code {
		t.Fatalf("%s: exit code %d, want %d:\n%s", line, got, code, &output)
	}
	return output.String()
}

// What operators look at stays short with 300 groups and 2,100 nodes, also when all are lost.
func TestLargeFleetStaysReadable(t *testing.T) {
	suite.Long(t)
	suite.Heavy(t)
	r := startReplica(t, hclog.NewNullLogger(), fmt.Sprintf(`topology: {links: [{group: %q, neighbors: ["*"]}]}`, hub))
	defer r.stop(t)
	r.waitServing(t)
	fleet, err := simulator.NewFleet(simulator.FleetOptions{
		Groups: 300, NodesPerGroup: 7, Node: simulator.NodeOptions{Servers: []simulator.Server{{r.address}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer fleet.Close()
	fleet.Node("group-300/node-7").Announce(simulator.FleetName("group-300", 1)) // each group gets a route
	ctx, cancel := context.WithTimeout(t.Context(), benchmarkTimeout/2)
	defer cancel()
	if err := errors.Join(fleet.Start(), fleet.WaitRegistered(ctx)); err != nil {
		t.Fatal(err)
	}
	wantShortStatus(t, r.operate(t, "status --wait", exit.Done), "299 of 299 links")
	for _, list := range []string{"node list", "group list", "group list -v", "segment list", "segment list -v", "link list -a", "route list -a"} {
		widest := 0
		for line := range strings.SplitSeq(r.operate(t, list, exit.Done), "\n") {
			widest = max(widest, utf8.RuneCountInString(line))
		}
		if t.Logf("%s: %d columns", list, widest); widest > 100 {
			t.Errorf("%s is too wide", list)
		}
	}
	r.wantSmallMetrics(ctx, t)

	fleet.Close()
	waitFor(ctx, t, "every node is lost", func() error {
		for node := range r.Replica.View().Nodes() {
			if node.Connected() {
				return errors.New(node.ID + " is connected")
			}
		}
		return nil
	})
	wantShortStatus(t, r.operate(t, "status --expect-all", exit.NotConverged), " like this: group group-1 is down")
	if all := r.operate(t, "status --expect-all -o wide", exit.NotConverged); strings.Count(all, " [NODE_") != 2100 {
		t.Errorf("-o wide names %d nodes", strings.Count(all, " [NODE_"))
	}
	r.wantSmallMetrics(ctx, t)
}

func wantShortStatus(t *testing.T, status, part string) {
	t.Helper()
	if t.Log(status); strings.Count(status, "\n") >= 30 || !strings.Contains(status, part) {
		t.Errorf("want under 30 lines, and %q in them", part)
	}
}

func (r *replica) wantSmallMetrics(ctx context.Context, t *testing.T) {
	t.Helper()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.admin+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	size, err := io.Copy(io.Discard, response.Body)
	if t.Logf("/metrics: %d bytes", size); err != nil || response.StatusCode != http.StatusOK || size >= 200_000 {
		t.Errorf("/metrics: %s, %v; want under 200 KB", response.Status, err)
	}
}
