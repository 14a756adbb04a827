//go:build e2e

package e2e_test

import (
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// ask returns what an admin listener answers; nothing, status 0, if there is none.
func ask(t *testing.T, r *process.Replica, path string) (status int, text string) {
	t.Helper()
	response, err := http.Get("http://" + r.Admin + path)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(body)
}

// metricsOf scrapes a replica that must answer.
func metricsOf(t *testing.T, r *process.Replica) scrape.Scrape {
	t.Helper()
	s, ok := scrape.Get(t, r.Admin)
	if !ok {
		t.Fatalf("no metrics at %s", r.Admin)
	}
	return s
}

// metricsAfter waits until a series differs from an earlier scrape: a replica answers
// scrapes in quick succession from a cache.
func metricsAfter(t *testing.T, r *process.Replica, before scrape.Scrape, series string) (after scrape.Scrape) {
	t.Helper()
	eventually(t, series+" changes", func() bool {
		after = metricsOf(t, r)
		return after.Series[series] != before.Series[series]
	})
	return after
}

// Who watches three replicas sees who leads, that another one does after a kill, and at
// last that nobody can: the one that is left is alive and not ready.
func TestMetricsAndProbesThroughKills(t *testing.T) {
	t.Parallel()
	replicas := process.FormCluster(t, binaries, 3, mesh)
	f := startFleet(t, replicas[0], 2, 1, 2)
	f.wantDelivery(t)
	waitTolerance(t, replicas[0], 1)
	shows := func(r *process.Replica, want map[string]float64) bool {
		s, ok := scrape.Get(t, r.Admin)
		for series, value := range want {
			ok = ok && s.Series[series] == value
		}
		return ok
	}
	leader, others := leaderOf(t, replicas)
	eventually(t, "the metrics of all replicas", func() bool {
		good := shows(leader, map[string]float64{"slimcp_cluster_is_leader": 1, "slimcp_cluster_failure_tolerance": 1, "slimcp_relay_attached_replicas": 2})
		for _, r := range others {
			good = good && shows(r, map[string]float64{
				"slimcp_cluster_is_leader": 0, "slimcp_cluster_has_leader": 1, "slimcp_relay_attached": 1, "slimcp_cluster_failure_tolerance": 1,
				"slimcp_state_nodes{state=\"present\"}": 2, "slimcp_state_names": 4, "slimcp_state_links{status=\"applied\"}": 1,
				"slimcp_state_routes{status=\"applied\"}": 4,
			})
		}
		return good
	})
	wantDocumented(t, replicas)
	if own, _ := scrape.Get(t, replicas[0].Admin); own.Series["slimcp_southbound_sessions"] != 2 || own.Series["slimcp_southbound_announcements_total"] < 4 ||
		own.Series[`slimcp_budget_connections{listener="southbound"}`] < 2 || own.Series["raft_boltdb_storeLogs_count"] == 0 {
		t.Error("the replica of the nodes does not count their sessions, names and connections, or its log's writes")
	}

	healthy := map[*process.Replica]scrape.Scrape{others[0]: metricsOf(t, others[0]), others[1]: metricsOf(t, others[1])}
	leader.Kill(t)
	second, third := leaderOf(t, others)
	eventually(t, "another replica shows that it leads", func() bool {
		return shows(second, map[string]float64{"slimcp_cluster_is_leader": 1, "slimcp_cluster_failure_tolerance": 0, "slimcp_cluster_unhealthy_members": 1}) &&
			shows(third[0], map[string]float64{"slimcp_cluster_is_leader": 0, "slimcp_cluster_has_leader": 1})
	})
	before, after := healthy[second], metricsOf(t, second)
	scrape.WantRise(t, "slimcp_cluster_is_leader", before, after)
	scrape.WantRise(t, "slimcp_cluster_leader_changes_total", before, after)
	scrape.WantRise(t, "slimcp_cluster_unhealthy_members", before, after)
	scrape.WantFall(t, "slimcp_cluster_failure_tolerance", before, after)
	for _, r := range others {
		eventually(t, "it is ready", func() bool { status, _ := ask(t, r, "/readyz"); return status == http.StatusOK })
	}

	second.Kill(t)
	eventually(t, "the last one is not ready, for want of a leader", func() bool {
		status, text := ask(t, third[0], "/readyz")
		return status == http.StatusServiceUnavailable && strings.Contains(text, "\n[-]leader failed: no leader is known\n")
	})
	if status, text := ask(t, third[0], "/readyz?exclude=leader&exclude=southbound"); status != http.StatusOK {
		t.Errorf("another check fails, too: %s", text)
	}
	if status, text := ask(t, third[0], "/livez"); status != http.StatusOK {
		t.Errorf("it is not alive: %s", text)
	}
	eventually(t, "it shows that the quorum is lost", func() bool {
		return shows(third[0], map[string]float64{
			"slimcp_cluster_quorum_lost": 1, "slimcp_cluster_is_leader": 0, `slimcp_health_check_ok{check="leader"}`: 0, `slimcp_health_check_ok{check="member"}`: 1,
		})
	})
	before, after = healthy[third[0]], metricsOf(t, third[0])
	scrape.WantRise(t, "slimcp_cluster_quorum_lost", before, after)
	scrape.WantFall(t, "slimcp_cluster_has_leader", before, after)
	scrape.WantFall(t, `slimcp_health_check_ok{check="leader"}`, before, after)
}

// Connections that use up what the limit of open files leaves for nodes show in the
// probe, and a file that says something else about registrations than the cluster does.
func TestReadinessNamesTheReason(t *testing.T) {
	const files = 200
	r := process.Form(t, binaries, process.Member{Name: "cp-1", Files: files, YAML: mesh})[0]
	ready := func(want int, line string) func() bool {
		return func() bool {
			status, text := ask(t, r, "/readyz")
			return status == want && strings.Contains("\n"+text, "\n"+line)
		}
	}
	eventually(t, "it is ready", ready(http.StatusOK, "ok"))
	before := metricsOf(t, r)
	var conns []net.Conn
	full := ready(http.StatusServiceUnavailable, "[-]connections failed: nodes and others use three quarters of the ")
	eventually(t, "the connections are in use", func() bool {
		for range files / 4 {
			conn, err := net.DialTimeout("tcp", r.Southbound, 2*time.Second)
			if err != nil { // it is full, or slow
				break
			}
			conns = append(conns, conn)
		}
		return full()
	})
	after := metricsAfter(t, r, before, `slimcp_budget_exhausted_total{listener="southbound"}`)
	scrape.WantRise(t, `slimcp_budget_exhausted_total{listener="southbound"}`, before, after)
	for _, conn := range conns {
		_ = conn.Close()
	}
	eventually(t, "it is ready again", ready(http.StatusOK, "ok"))

	other := writeConfig(t, "topology: {registration_auth: {type: shared_secret, secrets: {a: "+strings.Repeat("x", 32)+"}}}\n")
	r.MustOperate(t, "topology", "apply", "--config", other, "--force")
	eventually(t, "nodes register in another way than its file says", ready(http.StatusServiceUnavailable, "[-]registration-auth failed: "))
}

// wantDocumented checks that each documented metric is shown by a replica. A snapshot
// is sent to a peer only now and then.
func wantDocumented(t *testing.T, replicas []*process.Replica) {
	t.Helper()
	page := must.Value(os.ReadFile("../../docs/metrics.md"))
	page = append(page, must.Value(os.ReadFile("../../docs/raft-metrics.md"))...)
	var text strings.Builder
	for _, r := range replicas {
		s, _ := scrape.Get(t, r.Admin)
		text.WriteString(s.Text)
	}
	names := regexp.MustCompile("(?m)^\\| `([a-zA-Z0-9_]+)` \\| (?:counter|gauge|histogram|summary) \\|").FindAllStringSubmatch(string(page), -1)
	if len(names) < 100 {
		t.Errorf("the page has %d metrics", len(names))
	}
	for _, name := range names {
		if name[1] != "raft_replication_installSnapshot" && !strings.Contains(text.String(), "# TYPE "+name[1]+" ") {
			t.Errorf("%s is documented, and no replica shows it", name[1])
		}
	}
}
