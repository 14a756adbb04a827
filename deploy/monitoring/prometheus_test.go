//go:build e2e

package monitoring_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// A real Prometheus scrapes three replicas. Each query of the dashboard parses and has
// data, each label value that a query names exists, and kills activate the right alerts.
func TestPrometheus(t *testing.T) {
	ca := authority.New(t)
	replicas := startCluster(t, ca)
	p := startPrometheus(t, ca, replicas)
	for _, q := range dashboardQueries(t) {
		p.waitForData(t, q.expr)
	}
	for _, q := range allQueries(t) {
		for _, s := range selector.FindAllStringSubmatch(q.expr, -1) {
			if s[1] == "slimcp_sidecar_attached" {
				continue // The rules leave out the targets that have it, so no replica may.
			}
			p.waitForData(t, s[0])
			for _, m := range matcher.FindAllStringSubmatch(s[2], -1) {
				if slices.Contains(targetLabels, m[1]) {
					continue
				}
				for value := range strings.SplitSeq(m[2], "|") {
					p.waitForData(t, fmt.Sprintf("%s{%s=%q}", s[1], m[1], value))
				}
			}
		}
	}

	expectQuietUnderChurn(t, ca, replicas, p)

	// ALERTS includes pending ones. The test's certificates expire soon, and its machine may be slow.
	p.waitForData(t, `ALERTS{alertname="SlimCPCertificateExpiring"}`)
	p.waitForData(t, `absent(ALERTS{alertname!~"SlimCP(CertificateExpiring|SlowChanges|FrequentElections)"})`)
	replicas[1].Kill(t)
	replicas[2].Kill(t)
	for _, alert := range []string{"SlimCPReplicaDown", "SlimCPQuorumLost", "SlimCPNoFailureTolerance", "SlimCPMemberUnhealthy"} {
		p.waitForData(t, fmt.Sprintf("ALERTS{alertname=%q}", alert))
	}
	replicas[0].Kill(t)
	p.waitForData(t, `ALERTS{alertname="SlimCPDown"}`)
}

// expectQuietUnderChurn lets 50 names a second come and go, for longer than work takes to be overdue. No alert
// about the fleet may be pending at any time, and the check for a pager passes meanwhile.
func expectQuietUnderChurn(t *testing.T, ca *authority.Authority, replicas []*process.Replica, p prometheus) {
	t.Helper()
	fleet, err := simulator.NewFleet(simulator.FleetOptions{
		Groups: 5, NodesPerGroup: 1, Names: 2,
		Node: simulator.NodeOptions{Servers: []simulator.Server{{replicas[1].Southbound}}, TLS: ca.Client(t, "leaf")},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fleet.Close)
	if err := fleet.Start(); err != nil {
		t.Fatal(err)
	}
	replicas[0].MustOperate(t, "status", "--wait", "--expect-nodes", "5")
	const clients, lifetime = 50 * 55, 100
	client := func(i int) *dataplanepb.Name {
		return simulator.NewName("org", "jobs", fmt.Sprint("client-", i), 0, uint64(i))
	}
	var churn sync.WaitGroup
	defer churn.Wait()
	churn.Go(func() {
		tick := time.Tick(time.Second / 50)
		for i := range clients {
			<-tick
			node := fleet.Nodes()[i%5]
			if node.Announce(client(i)); i >= lifetime {
				node.Withdraw(client(i - lifetime))
			}
		}
	})
	p.waitForData(t, `slimcp_state_tombstones > 100`)
	replicas[0].MustOperate(t, "status", "--strict", "--wait", "--timeout", "15s")
	churn.Wait()
	const alerts = `ALERTS{alertname!~"SlimCP(CertificateExpiring|SlowChanges|FrequentElections)"}`
	p.waitForData(t, fmt.Sprintf(`absent_over_time(%s[40s] @ %d)`, alerts, time.Now().Unix()))
}

// startCluster uses TLS and scheduled snapshots, which have metrics of their own.
func startCluster(t *testing.T, ca *authority.Authority) []*process.Replica {
	t.Helper()
	binaries, err := process.Build()
	if err != nil {
		t.Fatal(err)
	}
	ca.IssueUntil(t, time.Now().Add(time.Hour), "leaf")
	process.OperateWith(t, ca.CA(), ca.Path("leaf.pem"), ca.Path("leaf.key"))
	members := make([]process.Member, 3)
	for i := range members {
		members[i] = process.Member{
			Name:    fmt.Sprint("cp-", i+1),
			TLS:     fmt.Sprintf("{source: {type: file, cert: %q, key: %q}, client_ca: {type: file, path: %q}}", ca.Path("leaf.pem"), ca.Path("leaf.key"), ca.CA()),
			YAML:    `topology: {links: [{group: "*", neighbors: ["*"]}]}`,
			Section: "insecure: true, autopilot: {stabilization_time: 300ms}, snapshots: {interval: 1s}",
		}
	}
	return process.Form(t, binaries, members...)
}

// prometheus is the address of a server.
type prometheus string

func startPrometheus(t *testing.T, ca *authority.Authority, replicas []*process.Replica) prometheus {
	t.Helper()
	folder, address := t.TempDir(), process.Loopback(process.FreePort(t))
	settings := strings.NewReplacer("15s", "1s", "ca.pem", ca.CA(), "operator.pem", ca.Path("leaf.pem"), "operator.key", ca.Path("leaf.key")).
		Replace(read(t, "prometheus.yml"))
	for _, r := range replicas {
		settings = strings.ReplaceAll(settings, r.Member.Name+".example.org:50054", r.Admin)
	}
	for name, text := range map[string]string{"prometheus.yml": settings, "alerts.yml": read(t, "alerts.yml")} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	process.Start(t, process.Spec{Name: "prometheus", Path: "prometheus", Dir: folder, Args: []string{
		"--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=" + address,
	}}).WaitFor(t, "its start", time.Minute, func(line process.Line) bool { return strings.Contains(line.Text, "ready to receive") })
	return prometheus(address)
}

// waitForData fills in Grafana's variables and waits until the expression has a result. No sidecar counts the
// traffic of simulated links, so another counter stands in for those of links.
func (p prometheus) waitForData(t *testing.T, expr string) {
	t.Helper()
	const standIn = "slimcp_southbound_announcements_total"
	expr = strings.NewReplacer("$namespace", ".*", "$job", "slim-cp", "$__rate_interval", "1m",
		"slimcp_link_messages_total", standIn, "slimcp_link_bytes_total", standIn).Replace(expr)
	client := http.Client{Timeout: time.Minute}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-time.After(100 * time.Millisecond) {
		response, err := client.PostForm("http://"+string(p)+"/api/v1/query", url.Values{"query": {expr}})
		if err != nil {
			t.Fatal(err)
		}
		var answer struct {
			Error string
			Data  struct{ Result []any }
		}
		err = json.NewDecoder(response.Body).Decode(&answer)
		_ = response.Body.Close()
		if err != nil || answer.Error != "" {
			t.Fatalf("%s: %v %s", expr, err, answer.Error)
		}
		if len(answer.Data.Result) > 0 {
			return
		}
	}
	t.Fatalf("no data: %s", expr)
}
