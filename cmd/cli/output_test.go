package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// runLine runs a command line of slim-cp against a server, and wants an exit code.
func runLine(t *testing.T, server, line string, code int) clitest.Outcome {
	t.Helper()
	got := run(t, Options{Server: server}, strings.Fields(line)...)
	if got.Code != code {
		t.Errorf("%s: exit code %d, want %d: %s", line, got.Code, code, got.Stderr)
	}
	return got
}

func TestNamesAreSelectedAndSorted(t *testing.T) {
	isolate(t)
	address := serve(t, &stub{})
	const link = "0198c0de-0000-7000-8000-00000000000"
	for line, want := range map[string]string{
		"node list --sort -node_id":            "naïve/n empty-endpoint beta/b alpha/gateway-1",
		"node list -g beta":                    "beta/b",
		"node list -g delta":                   "",
		"group list --sort node_count":         "delta alpha",
		"group list -g alpha":                  "alpha",
		"segment list -g beta":                 "partners",
		"link list -a -g alpha":                link + "1 " + link + "2",
		"link list -a -g beta --sort -link_id": link + "4 " + link + "3 " + link + "1",
		"route list -a -g alpha":               "org/ns/app/NULL_COMPONENT",
		"route list -a -g gamma --sort -route": "org/ns/z/NULL_COMPONENT org/ns/y/NULL_COMPONENT",
		"segment add x":                        "x",
		"group add x s3cret":                   "x",
		"link add a b":                         "a↔b",
		"cluster join a:1":                     "cp-2-00000002",
		"cluster demote cp-3":                  "cp-3",
		"status":                               "",
	} {
		if got := runLine(t, address, line+" -o name", exit.Done).Stdout; strings.ReplaceAll(strings.TrimSpace(got), "\n", " ") != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
	for _, line := range []string{"node list", "link list", "route list", "group list", "segment list", "status"} {
		checkErrorLine(t, runLine(t, address, line+" -g alph", exit.Failed).Stderr, "group alph not found; did you mean alpha?")
	}
	checkErrorLine(t, runLine(t, address, "node list --sort age", exit.Usage).Stderr, `"age"`, "node_id, group")
	if got := runLine(t, address, "group list --sort -group -o json", exit.Done).Stdout; strings.Index(got, "delta") > strings.Index(got, "alpha") {
		t.Errorf("the document is not sorted:\n%s", got)
	}
	clitest.WantParts(t, runLine(t, address, "link list -a -o wide", exit.Done).Stdout, "MESSAGE", "refused", "2026-09-21T")
}

func TestDocumentsArePlain(t *testing.T) {
	isolate(t)
	address := serve(t, &auditor{})
	clitest.WantParts(t, runLine(t, address, "route list -o json", exit.Done).Stdout,
		`"last_updated": 1790000000`, `"status": "APPLIED"`, `"name": "org/ns/app/01234567-89ab-cdef-fedc-ba9876543210"`)
	clitest.WantParts(t, runLine(t, address, "audit list -o yaml", exit.Done).Stdout, "time_unix_nanos: 2000000000000000000\n")
}

// crowded is a large fleet with which everything is wrong.
type crowded struct{ stub }

func (*crowded) ListGroups(context.Context, *controlplanepb.ListDomainsRequest) (*controlplanepb.ListDomainsResponse, error) {
	answer := &controlplanepb.ListDomainsResponse{}
	for _, size := range []int{100, 20} {
		entry := &controlplanepb.DomainEntry{DomainName: fmt.Sprint("g", size)}
		for i := range size {
			entry.Nodes = append(entry.Nodes, fmt.Sprintf("g%d/node-%d", size, i))
		}
		answer.Domains = append(answer.Domains, entry)
	}
	return answer, nil
}

func (*crowded) ListNodes(_ *controlplanepb.NodeListRequest, stream controlplanepb.ControlPlaneService_ListNodesServer) error {
	stream.SetTrailer(metadata.Pairs(duplicateKey, "gamma/g\x1b"))
	return stream.Send(&controlplanepb.NodeEntry{
		Id: "gamma/g\x1b", Connections: []*controllerpb.ConnectionDetails{{ExternalEndpoint: new("gamma.example:46357")}},
	})
}

// Convergence has a cause for each reason that is about the fleet.
func (*crowded) Convergence(_ context.Context, request *slimcppb.ConvergenceRequest) (*slimcppb.ConvergenceResponse, error) {
	answer := &slimcppb.ConvergenceResponse{}
	for reason := slimcppb.Reason_REASON_NODE_DISCONNECTED; reason <= slimcppb.Reason_REASON_REPLICA_NOTE; reason++ {
		count, sent := int(reason), min(int(reason), 10)
		if request.GetVerbose() {
			sent = count
		}
		answer.Causes = append(answer.Causes, withFindings(&slimcppb.Cause{Reason: reason, Count: uint64(count), Messages: slices.Repeat([]string{"broken"}, sent)}))
	}
	return answer, nil
}

func TestStatusGroupsEqualCauses(t *testing.T) {
	isolate(t)
	address := serve(t, &crowded{})
	got := runLine(t, address, "status", exit.NotConverged)
	if lines := strings.Count(got.Stdout+got.Stderr, "\n"); lines >= 30 {
		t.Errorf("%d lines:\n%s", lines, got.Stdout)
	}
	clitest.WantParts(t, got.Stdout, "  broken [NODE_SILENT]\n  broken [NODE_SILENT]\n", "  17 like this: broken [LINK_FAILED]\n", "--verbose")
	if all := runLine(t, address, "status -v", exit.NotConverged).Stdout; strings.Count(all, "  broken [LINK_FAILED]\n") != 17 {
		t.Errorf("--verbose:\n%s", all)
	}
	clitest.WantParts(t, runLine(t, address, "status -o yaml", exit.NotConverged).Stdout, "reason: LINK_FAILED\n", "count: 17\n")
	clitest.WantParts(t, runLine(t, address, "status -o name", exit.NotConverged).Stdout, "\nLINK_FAILED\n")
}

func TestListsAreSummarised(t *testing.T) {
	isolate(t)
	address := serve(t, &crowded{})
	clitest.WantParts(t, runLine(t, address, "group list", exit.Done).Stdout, "g100/node-2 and 97 more")
	all := runLine(t, address, "group list --verbose --sort group", exit.Done).Stdout
	if strings.Count(all, "/node-") != 120 || widestLine(all) > 100 || strings.LastIndex(all, "g20") > strings.Index(all, "g100") {
		t.Errorf("want all nodes in short lines, those of g20 first:\n%s", all)
	}
	upstream := run(t, Options{Dialect: Slimctl, Server: address}, "c", "group", "list").Stdout
	if strings.Count(upstream, "/node-") != 120 || strings.Count(upstream, "\n") != 6 {
		t.Errorf("slimctl does not have one complete line for each group:\n%s", upstream)
	}
}

func widestLine(text string) int {
	return slices.Max(xslices.Map(strings.Split(text, "\n"), utf8.RuneCountInString))
}

func TestLongValuesAreShortened(t *testing.T) {
	isolate(t)
	long := "begin" + strings.Repeat("é", 240) + "end"
	address := serve(t, &hostile{name: long})
	for _, line := range []string{"node list", "link list -a", "route list -a", "route list -n a", "group list", "segment list"} {
		table := runLine(t, address, line, exit.Done).Stdout
		if widestLine(table) > 100 {
			t.Errorf("%s: a line has %d columns", line, widestLine(table))
		}
		clitest.WantParts(t, table, "beginé", "é…é", "éend", "-o wide")
		clitest.WantParts(t, runLine(t, address, line+" -o wide", exit.Done).Stdout, long)
	}
}

func TestSlimctlsNodeListWarnsOfDuplicateIDs(t *testing.T) {
	isolate(t)
	got := run(t, Options{Dialect: Slimctl, Server: serve(t, &crowded{})}, "c", "node", "list", "--output", "json")
	clitest.WantParts(t, got.Stderr, `Warning: two processes use the id gamma/g\x1b;`)
	if !json.Valid([]byte(got.Stdout)) {
		t.Errorf("the warning spoils the document:\n%s", got.Stdout)
	}
}

func TestCompletion(t *testing.T) {
	isolate(t)
	runLine(t, "", "context add prod --server "+serve(t, &stub{}), exit.Done)
	for line, want := range map[string]string{
		"connection list -n a":               "alpha/gateway-1",
		"link list --target b":               "beta/b",
		"node list --group ":                 "alpha delta",
		"explain link alpha d":               "delta",
		"explain link alpha delta ":          "",
		"link add a b -s p":                  "partners",
		"segment remove ":                    "default partners",
		"cluster remove cp-1":                "cp-1",
		"status --context ":                  "prod",
		"context use ":                       "prod",
		"node list -o w":                     "table wide json yaml name protojson",
		"config explain sessions.f":          "sessions.failover_grace",
		"group remove --server 127.0.0.1:1 ": "",
		"segment remove --server " + serve(t, &hostile{name: "$(reboot)"}) + " ": "",
	} {
		got := run(t, Options{}, strings.Split("__complete "+line, " ")...)
		if !slices.Equal(strings.Fields(got.Stdout), strings.Fields(want+" :4")) { // 4: no files
			t.Errorf("%q is completed by %q, want %q", line, got.Stdout, want)
		}
	}
}
