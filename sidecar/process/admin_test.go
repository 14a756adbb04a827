package process

import (
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/sidecar"
	testprocess "github.com/slim-cp/slim-cp/test/rig/process"
)

func TestPodStaysServedThroughAnOutageAndARestart(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct {
		when   string
		status sidecar.Status
		served bool
	}{
		{"while the cluster refuses the node", sidecar.Status{NodeConnected: true, AttachFailures: 3}, false},
		{"when the cluster has served it, and is down again", sidecar.Status{NodeConnected: true, Attachments: 1}, true},
		{"after a restart of the sidecar", sidecar.Status{}, true},
	} {
		check := newPodChecks(dir).servedCheck(step.status)
		if (check.Problem == "") != step.served {
			t.Errorf("%s the check says %q", step.when, check.Problem)
		}
	}
}

func TestNodeRestartsOnceAfterItsSidecarAndWithoutAGoodbye(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, later := newPodChecks(t.TempDir()), newPodChecks(directoryWithKey(t, "dir", 0o600).Dir)
		running, restarted := sidecar.Status{NodeConnected: true}, sidecar.Status{NodeConnected: true, NodesEnded: 1}
		if first.pairedCheck(running).Problem != "" || first.isRestartingNode(running) {
			t.Error("the first sidecar of a pod has its node restarted")
		}
		if later.pairedCheck(running).Problem == "" || !later.isRestartingNode(running) {
			t.Error("the node outlives its sidecar, or says goodbye")
		}
		if later.pairedCheck(restarted).Problem != "" || later.isRestartingNode(restarted) {
			t.Error("the node is restarted twice")
		}
		if <-time.After(time.Minute); later.isRestartingNode(running) {
			t.Error("a pod whose probe does not ask never says goodbye")
		}
	})
}

func TestOnlyAProbeThatAsksDependsOnTheClusterOrTheNode(t *testing.T) {
	listener, err := net.Listen("tcp", testprocess.Loopback(testprocess.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	options := directoryWithKey(t, "of-an-earlier-sidecar", 0o600)
	defer serveAdmin(listener, sidecar.New(options.Options), newPodChecks(options.Dir), options).Close()
	for path, want := range map[string]int{
		"/readyz": http.StatusOK, "/livez": http.StatusOK, "/readyz?include=served": http.StatusServiceUnavailable, "/ending": http.StatusNoContent,
		"/livez?include=paired": http.StatusServiceUnavailable, "/readyz?include=paired": http.StatusServiceUnavailable,
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+listener.Addr().String()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		if _ = response.Body.Close(); response.StatusCode != want {
			t.Errorf("%s: %s, want %d", path, response.Status, want)
		}
	}
}
