//go:build deploy

package deploy_test

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	chart     = "deploy/helm/slim-cp"
	callers   = "--values=test/deploy/testdata/callers.yaml"
	namespace = "control"

	statefulSet = "StatefulSet/slim-control"
	podSpec     = statefulSet + " spec template spec"
	container   = podSpec + " containers 0"
)

// objects are what the chart renders, by KIND/NAME.
type objects map[string]any

func render(t *testing.T, args ...string) objects {
	t.Helper()
	return parseObjects(t, run(t, append([]string{"helm", "template", "cp", chart, callers, "--namespace", namespace}, args...)...))
}

// parseObjects fails if a key stands twice.
func parseObjects(t *testing.T, manifest string) objects {
	t.Helper()
	all := objects{}
	for decoder := yaml.NewDecoder(strings.NewReader(manifest)); ; {
		var object any
		err := decoder.Decode(&object)
		if errors.Is(err, io.EOF) {
			return all
		}
		must.Succeed(t, err)
		all[field(object, "kind")+"/"+field(object, "metadata name")] = object
	}
}

// at follows a path of keys, indexes, and names of list items. It returns nil if it leads nowhere.
func at(value any, path string) any {
	for step := range strings.FieldsSeq(path) {
		switch from := value.(type) {
		case objects:
			value = from[step]
		case map[string]any:
			value = from[step]
		case []any:
			value = nil
			for i, item := range from {
				if step == strconv.Itoa(i) || step == at(item, "name") {
					value = item
				}
			}
		default:
			return nil
		}
	}
	return value
}

// none is the field that does not exist.
const none = "<nil>"

func field(value any, path string) string { return fmt.Sprint(at(value, path)) }

func items(value any, path string) []any {
	list, _ := at(value, path).([]any)
	return list
}

// environment returns the variables that a kubelet gives the container of a pod.
func (o objects) environment(pod, address string) map[string]string {
	fields := map[string]string{"metadata.name": pod, "status.podIP": address}
	variables := map[string]string{}
	for _, variable := range items(o, container+" env") {
		variables[field(variable, "name")] = cmp.Or(fields[field(variable, "valueFrom fieldRef fieldPath")], field(variable, "value"))
	}
	return variables
}

// configMap returns the key of the ConfigMap that new pods get.
func (o objects) configMap() string {
	return "ConfigMap/" + field(o, podSpec+" volumes config configMap name")
}

// configFile returns the file that the arguments of a pod name.
func (o objects) configFile(pod string) string {
	path := strings.ReplaceAll(field(o, container+" args 2"), "$(POD_NAME)", pod)
	return field(o, o.configMap()+" data "+strings.TrimPrefix(path, field(o, container+" volumeMounts config mountPath")+"/"))
}

// apiServer is a real kube-apiserver. It has no controllers and no machines.
type apiServer struct {
	url, kubeconfig, caFile string
	client                  *http.Client
}

func startAPIServer(t *testing.T) apiServer {
	t.Helper()
	folder, ca := t.TempDir(), authority.New(t)
	ca.Issue(t, "server")
	ca.IssueWith(t, "admin", func(c *x509.Certificate) { c.Subject.Organization = []string{"system:masters"} })
	etcd, port := "http://"+process.Loopback(process.FreePort(t)), process.FreePort(t)
	start(t, "etcd", "--data-dir", folder+"/etcd", "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", "http://"+process.Loopback(process.FreePort(t)))
	start(t, "kube-apiserver", "--etcd-servers", etcd, "--secure-port", strconv.Itoa(port),
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--tls-cert-file", ca.Path("server.pem"), "--tls-private-key-file", ca.Path("server.key"), "--client-ca-file", ca.CA(),
		"--service-account-key-file", ca.Path("server.key"), "--service-account-signing-key-file", ca.Path("server.key"),
		"--service-account-issuer=https://test", "--authorization-mode=RBAC", "--disable-admission-plugins=ServiceAccount,Priority")
	api := apiServer{url: "https://" + process.Loopback(port), caFile: ca.CA(), client: &http.Client{
		Timeout: waitTime, Transport: &http.Transport{TLSClientConfig: ca.Client(t, "admin"), ForceAttemptHTTP2: true},
	}}
	api.kubeconfig = write(t, folder, "kubeconfig", fmt.Sprintf(`
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: test, user: {client-certificate: %q, client-key: %q}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: %s}}]
current-context: test`, api.url, ca.CA(), ca.Path("admin.pem"), ca.Path("admin.key"), namespace))
	eventually(t, func() error { return api.call(http.MethodGet, "/readyz", "") })
	must.Succeed(t, api.call(http.MethodPost, "/api/v1/namespaces", "metadata: {name: "+namespace+"}"))
	must.Succeed(t, api.call(http.MethodPost, "/api/v1/namespaces", "metadata: {name: restricted, labels: {pod-security.kubernetes.io/enforce: restricted}}"))
	must.Succeed(t, api.call(http.MethodPost, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", read(t, "testdata/clusterspiffeid.crd")))
	eventually(t, func() error { return api.call(http.MethodGet, "/apis/spire.spiffe.io/v1alpha1/clusterspiffeids", "") })
	return api
}

func (a apiServer) call(method, path, body string) error {
	_, err := a.ask(method, path, body)
	return err
}

// ask returns the decoded answer.
func (a apiServer) ask(method, path, body string) (object any, err error) {
	request, err := http.NewRequest(method, a.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/yaml")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= http.StatusMultipleChoices {
		return nil, errors.Join(err, fmt.Errorf("%s %s: %s", method, path, answer))
	}
	err = yaml.Unmarshal(answer, &object)
	return object, err
}

// validate has the server decode an object strictly and validate it. Nothing is stored.
func (a apiServer) validate(namespace string, object any) error {
	return a.create(namespace, object, "dryRun=All&fieldValidation=Strict")
}

func (a apiServer) create(namespace string, object any, query string) error {
	body, err := yaml.Marshal(object)
	if err != nil {
		return err
	}
	path, kind := "/apis/"+field(object, "apiVersion"), field(object, "kind")
	if path == "/apis/v1" {
		path = "/api/v1"
	}
	if kind != "ClusterSPIFFEID" {
		path += "/namespaces/" + namespace
	}
	plural := cmp.Or(map[string]string{"Ingress": "ingresses", "NetworkPolicy": "networkpolicies"}[kind], strings.ToLower(kind)+"s")
	return a.call(http.MethodPost, path+"/"+plural+"?"+query, string(body))
}

// pod returns a pod of the StatefulSet. Kubernetes validates much of a template only then.
func (o objects) pod() any {
	spec := maps.Clone(at(o, podSpec).(map[string]any))
	for _, claim := range items(o, statefulSet+" spec volumeClaimTemplates") {
		name := field(claim, "metadata name")
		spec["volumes"] = append(items(spec, "volumes"), map[string]any{"name": name, "persistentVolumeClaim": map[string]any{"claimName": name}})
	}
	return map[string]any{"apiVersion": "v1", "kind": "Pod", "metadata": map[string]any{"name": "slim-control-0"}, "spec": spec}
}

func (a apiServer) helm(args ...string) []string {
	return append([]string{"env", "KUBECACHEDIR=" + filepath.Dir(a.kubeconfig), "helm", "--kubeconfig", a.kubeconfig}, args...)
}
