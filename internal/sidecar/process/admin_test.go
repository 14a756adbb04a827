package process

import (
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sidecar"
	testprocess "github.com/slim-cp/slim-cp/test/process"
)

func TestPodStaysServedThroughAnOutageAndARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), servedFile)
	for _, step := range []struct {
		when   string
		status sidecar.Status
		served bool
	}{
		{"while the cluster refuses the node", sidecar.Status{NodeConnected: true, Failures: 3}, false},
		{"when the cluster has served it, and is down again", sidecar.Status{NodeConnected: true, Attachments: 1}, true},
		{"after a restart of the sidecar", sidecar.Status{}, true},
	} {
		check := servedCheck{path: path, status: func() sidecar.Status { return step.status }}.check()
		if (check.Problem == "") != step.served {
			t.Errorf("%s the check says %q", step.when, check.Problem)
		}
	}
}

func TestOnlyAProbeThatAsksWaitsForTheCluster(t *testing.T) {
	listener, err := net.Listen("tcp", testprocess.Loopback(testprocess.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	options := Options{Dir: t.TempDir(), Options: sidecar.Options{Logger: hclog.NewNullLogger()}}
	defer serveAdmin(listener, sidecar.New(options.Options), options).Close()
	for path, want := range map[string]int{
		"/readyz": http.StatusOK, "/livez": http.StatusOK, "/readyz?include=served": http.StatusServiceUnavailable, "/ending": http.StatusNoContent,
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
