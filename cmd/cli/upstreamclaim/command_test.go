package upstreamclaim_test

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/upstreamclaim"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// enterPod gives the test an API server that has some claims, with their sync options, and a pod's credentials.
func enterPod(t *testing.T, claims map[string]string) {
	t.Helper()
	clitest.Isolate(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		options, exists := claims[strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/slim/persistentvolumeclaims/")]
		switch {
		case r.Header.Get("Authorization") != "Bearer right":
			w.WriteHeader(http.StatusForbidden)
		case !exists:
			w.WriteHeader(http.StatusNotFound)
		default:
			fmt.Fprintf(w, `{"metadata": {"annotations": {"argocd.argoproj.io/sync-options": %q}}}`, options)
		}
	}))
	port := process.FreePort(t)
	must.Succeed(t, server.Listener.Close())
	server.Listener = must.Value(net.Listen("tcp", process.Loopback(port)))
	server.StartTLS()
	t.Cleanup(server.Close)
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	t.Setenv("KUBERNETES_SERVICE_PORT", strconv.Itoa(port))
	clitest.WriteFile(t, "token", "right")
	clitest.WriteFile(t, "ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
}

func check(t *testing.T, flags string) clitest.Outcome {
	t.Helper()
	return clitest.Run(t, cli.Execute, upstreamclaim.NewCommand(), "", strings.Fields("slim db --credentials . "+flags)...)
}

func TestASyncThatWouldLoseTheDatabaseIsStopped(t *testing.T) {
	for name, c := range map[string]struct {
		claims         map[string]string
		flags, refusal string
	}{
		"a new installation": {nil, "--copy data", ""},
		"an unmarked claim": {
			map[string]string{"db": "", "data": ""}, "--copy data",
			"kubectl annotate pvc db argocd.argoproj.io/sync-options=Prune=false --overwrite --namespace slim",
		},
		"other options":   {map[string]string{"db": "Prune=confirm, Delete=false"}, "", "sync-options=Delete=false,Prune=false "},
		"no copy":         {map[string]string{"db": "Prune=false"}, "--copy data", "copy the claim db to data"},
		"a start without": {map[string]string{"db": "Delete=false, Prune=false"}, "", ""},
		"a copy":          {map[string]string{"db": "Prune=false", "data": ""}, "--copy data", ""},
	} {
		t.Run(name, func(t *testing.T) {
			enterPod(t, c.claims)
			got := check(t, c.flags)
			if (got.Code == exit.Done) != (c.refusal == "") || !strings.Contains(got.Stderr, c.refusal) {
				t.Errorf("%+v, want the refusal %q", got, c.refusal)
			}
		})
	}
}

func TestASyncIsStoppedIfKubernetesDoesNotAnswer(t *testing.T) {
	enterPod(t, nil)
	clitest.WriteFile(t, "token", "wrong")
	clitest.WantOutcome(t, check(t, ""), exit.Failed, "403", "preflight=false")
}
