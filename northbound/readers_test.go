package northbound_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/northbound"
	"github.com/slim-cp/slim-cp/northbound/console"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	"github.com/slim-cp/slim-cp/northbound/troubleshooting"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/findings"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// TestAllReadersAgree builds a state for each reason. It compares status, its exit code, the metric, the map,
// "node show" and explain.
func TestAllReadersAgree(t *testing.T) {
	suite.Long(t)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	socket := filepath.Join(t.TempDir(), "api") // The folder of a subtest has too long a path.
	// No view shows these. They are in TestReplicaProblemsHaveReasons, TestPingAsksForPeers and
	// TestStatusWarnsOfTheCallersCertificates.
	covered := []slimcppb.Reason{
		slimcppb.Reason_REASON_REPLICA_UNREACHABLE, slimcppb.Reason_REASON_REPLICA_CORRUPT, slimcppb.Reason_REASON_REPLICA_STOPPING,
		slimcppb.Reason_REASON_REPLICA_DISK_FAILED, slimcppb.Reason_REASON_REPLICA_UNHEALTHY, slimcppb.Reason_REASON_PEER_MISSING,
		slimcppb.Reason_REASON_CALLER_CERTIFICATE,
	}
	// A replica reports these of itself or of its cluster, and every reader passes them on as it does a REPLICA_NOTE.
	for reason := slimcppb.Reason_REASON_NO_LEADER; reason <= slimcppb.Reason_REASON_REPAIR_BLOCKED; reason++ {
		covered = append(covered, reason)
	}
	for _, s := range northbound.Situations {
		covered = append(covered, s.Reason)
		t.Run(strings.TrimSpace(code(s.Reason)+" "+s.Name), func(t *testing.T) {
			service, store := s.Serve(t)
			r := readers{s, t, listen(t, service, socket)}
			r.checkStatus()
			r.checkMetric(scrape.Collect(t, service.Collectors()...))
			r.checkMap(console.NewAPI(service, store))
			r.checkNode()
			r.checkExplain()
		})
	}
	for number := range slimcppb.Reason_name {
		reason := slimcppb.Reason(number)
		if _, section := diagnose.ImpactAndHelpSection(reason); number > 0 && (section == "" || !slices.Contains(covered, reason)) {
			t.Errorf("%v needs a situation, and a row in the table of reasons", reason)
		}
	}
}

func code(reason slimcppb.Reason) string { return strings.TrimPrefix(reason.String(), "REASON_") }

// listen returns the address of a Unix socket.
func listen(t *testing.T, service *northbound.Service, path string) string {
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := northbound.NewServer(service, northbound.NewHealth(), northbound.NewLiveAccess(northbound.Access{AnonymousAdmin: true}))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return "unix://" + path
}

type readers struct {
	northbound.Situation
	t      *testing.T
	server string
}

// run returns what a command prints for people, in one line, and its exit code. It also fills in the answer.
func (r readers) run(line string, answer proto.Message) (text string, exitCode int) {
	execute := func(more ...string) string {
		var out, problems strings.Builder
		root := &cobra.Command{Use: "slim-cp"}
		root.AddCommand(cli.NewCommands(cli.Options{Dialect: cli.SlimCP})...)
		root.SetArgs(slices.Concat(strings.Fields(line), more, []string{"--server", r.server}))
		root.SetOut(&out)
		root.SetErr(&problems)
		if exitCode = cli.Execute(r.t.Context(), root); out.Len() == 0 {
			r.t.Fatalf("%s: %s", line, &problems)
		}
		return out.String()
	}
	if err := protojson.Unmarshal([]byte(execute("-o", "protojson")), answer); err != nil {
		r.t.Fatal(err)
	}
	text = execute()
	r.t.Logf("%s\n%s", line, text)
	return strings.Join(strings.Fields(text), " "), exitCode
}

// own returns the finding of the situation, or nil.
func (r readers) own(all findings.List) (worst *slimcppb.Finding) {
	for _, f := range all.With(r.Reason) {
		subject := strings.TrimSuffix(f.GetSubject().GetName()+"~"+f.GetSubject().GetPeer(), "~")
		if subject == r.Subject && f.GetImpact() >= worst.GetImpact() {
			worst = f
		}
	}
	return worst
}

func (r readers) checkStatus() {
	status := &slimcppb.ConvergenceResponse{}
	text, exitCode := r.run("status", status)
	if want := map[bool]int{false: exit.NotConverged}[r.Quiet]; exitCode != want {
		r.t.Errorf("status exits with %d", exitCode)
	}
	if summary := status.GetSummary(); summary.GetImpact() != r.Impact || summary.GetMessagesAtRisk() != (r.Impact > diagnose.None) {
		r.t.Errorf("the summary is %v", summary)
	}
	if strings.Contains(text, "loss: ") != (r.Impact == diagnose.Loss) {
		r.t.Error("status must speak of a loss if and only if there is one")
	}
	if strings.HasPrefix(text, "Messages are lost: ") != (r.Impact == diagnose.Loss) || strings.HasPrefix(text, "Messages at risk: ") != (r.Impact == diagnose.Unknown) {
		r.t.Error("the first words of status must give the worst impact")
	}
	f := r.own(slices.Concat(findings.Of(status), status.GetSinglePointsOfFailure().GetFindings(), status.GetFailedReplicas().GetFindings()))
	if (f == nil) != r.OnlyExplained || f.GetImpact() != r.Impact {
		r.t.Errorf("status has %v", findings.Of(status))
	}
	if f == nil || f.GetRoutine() {
		return
	}
	section, ok := troubleshooting.Find(f.GetHelp())
	if !ok || !strings.HasPrefix(f.GetHelp(), "docs/troubleshooting.md#") {
		r.t.Errorf("the help is %q", f.GetHelp())
	}
	for _, part := range []string{"[" + code(r.Reason) + "]", "fix: " + cmp.Or(f.GetRemedy(), "?"), "see: slim-cp troubleshoot " + section.Name} {
		if !strings.Contains(text, part) {
			r.t.Errorf("status does not print %q", part)
		}
	}
}

func (r readers) checkMetric(page scrape.Scrape) {
	series := fmt.Sprintf("slimcp_state_delivery_risks{reason=%q}", strings.ToLower(code(r.Reason)))
	if count := page.Series[series]; (count > 0) != (r.Impact > diagnose.None) {
		r.t.Errorf("%s is %v", series, count)
	}
}

func (r readers) checkMap(api http.Handler) {
	recorder := httptest.NewRecorder()
	api.ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/map", nil))
	var picture struct {
		Groups []struct {
			Name   string
			Health int
		}
		Pairs [][]int
	}
	if err := json.Unmarshal(recorder.Body.Bytes(), &picture); err != nil {
		r.t.Fatal(err)
	}
	var colours []string
	add := func(name string, health int) {
		if health > 0 {
			colours = append(colours, name+" ?-!"[health:health+1])
		}
	}
	for _, group := range picture.Groups {
		add(group.Name, group.Health)
	}
	for _, pair := range picture.Pairs {
		add(picture.Groups[pair[0]].Name+"~"+picture.Groups[pair[1]].Name, pair[2])
	}
	if got := strings.Join(colours, " "); got != r.Colours {
		r.t.Errorf("the map has %q, want %q", got, r.Colours)
	}
}

func (r readers) checkNode() {
	if r.Node == "" {
		return
	}
	info := &slimcppb.NodeInfo{}
	text, _ := r.run("node show "+r.Node, info)
	if f := r.own(info.GetFindings()); f == nil || f.GetImpact() != r.Impact || !strings.Contains(text, "["+code(r.Reason)+"]") {
		r.t.Errorf("node show has %v", findings.List(info.GetFindings()))
	}
}

func (r readers) checkExplain() {
	if r.Explain == "" {
		return
	}
	answer := &slimcppb.Explanation{}
	text, exitCode := r.run("explain "+r.Explain, answer)
	if r.own(answer.GetFindings()) == nil || !strings.Contains(text, " "+r.Verdict+" ") || (exitCode == 0) != (r.Verdict == "works") {
		r.t.Errorf("explain exits with %d, and has %v; want %q", exitCode, findings.List(answer.GetFindings()), r.Verdict)
	}
}
