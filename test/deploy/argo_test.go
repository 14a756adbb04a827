//go:build deploy

package deploy_test

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// syncOverUpstream does what Argo CD does before a sync: it creates the hooks that "helm template"
// renders. The command of the Job runs here, with the token of its service account.
func syncOverUpstream(t *testing.T, api apiServer) {
	const space = "/api/v1/namespaces/argo"
	must.Succeed(t, api.call(http.MethodPost, "/api/v1/namespaces", "metadata: {name: argo}"))
	var pod any
	for name, object := range render(t, "--namespace", "argo") {
		if field(object, "metadata annotations helm.sh/hook") == "pre-install,pre-upgrade" {
			must.Succeed(t, api.create("argo", object, "fieldValidation=Strict"))
		}
		if strings.HasPrefix(name, "Job/") {
			pod = at(object, "spec template spec")
		}
	}
	must.Succeed(t, api.validate("restricted", map[string]any{
		"apiVersion": "v1", "kind": "Pod", "metadata": map[string]any{"name": "hook"}, "spec": pod,
	}))
	credentials, server := t.TempDir(), must.Value(url.Parse(api.url))
	token := must.Value(api.ask(http.MethodPost, space+"/serviceaccounts/"+field(pod, "serviceAccountName")+"/token", "spec: {}"))
	write(t, credentials, "token", field(token, "status token"))
	write(t, credentials, "ca.crt", string(must.Value(os.ReadFile(api.caFile))))
	hook := []string{"env", "KUBERNETES_SERVICE_HOST=" + server.Hostname(), "KUBERNETES_SERVICE_PORT=" + server.Port()}
	hook = append(hook, binaries.Path("slim-cp"))
	for _, arg := range items(pod, "containers 0 args") {
		hook = append(hook, fmt.Sprint(arg))
	}
	runHook := func() error {
		_, err := try(append(hook, "--credentials", credentials)...)
		return err
	}
	addClaim := func(name string) {
		must.Succeed(t, api.call(http.MethodPost, space+"/persistentvolumeclaims",
			"{metadata: {name: "+name+"}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"))
	}

	eventually(t, runHook) // It passes for a new installation, once the Role is in effect.
	addClaim("slim-control-db")
	wantText(t, fmt.Sprint(runHook()), "annotate pvc slim-control-db argocd.argoproj.io/sync-options=Prune=false")
	must.Succeed(t, api.call(http.MethodPatch, space+"/persistentvolumeclaims/slim-control-db",
		`{"metadata": {"annotations": {"argocd.argoproj.io/sync-options": "Prune=false"}}}`))
	wantText(t, fmt.Sprint(runHook()), "copy the claim slim-control-db to data-slim-control-0")
	addClaim("data-slim-control-0")
	must.Succeed(t, runHook())

	// Helm asks the cluster itself, also for a namespace that it has yet to create.
	installed := run(t, api.helm("install", "cp", chart, callers, "--namespace", "new", "--dry-run=server")...)
	if strings.Contains(installed, "check-upstream-claim") {
		t.Error("an installation by Helm has the hook")
	}
}

func TestChartLeavesTheHookOutWithoutPreflight(t *testing.T) {
	t.Parallel()
	for name, object := range render(t, "--set", "preflight=false") {
		if field(object, "metadata annotations helm.sh/hook") != none {
			t.Errorf("%s is a hook", name)
		}
	}
}

func TestSiteChartRefusesAnInvisibleCharacterInAKey(t *testing.T) {
	t.Parallel()
	_, err := try("helm", "template", siteChart, "--set", "group=a,node.config.\ufefftracing.log_level=warn")
	wantText(t, fmt.Sprint(err), `the key "\ufefftracing" has an invisible character`)
}
