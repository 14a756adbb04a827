//go:build kube

package kube_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// guided is the fleet that docs/kubernetes.md builds, seen from the operator's workstation.
type guided struct {
	release
	fleet fleet
}

// followGuide builds that fleet from nothing, and then does to it what operators do.
func followGuide(t *testing.T) {
	importNodeImage(t)
	g := guided{release: newWorkstation(t, "slim")}
	for _, site := range []string{"hub-a", "hub-b", "berlin", "paris"} {
		newWorkstation(t, "slim-"+site)
	}
	began := time.Now()
	wantText(t, g.run(endingJobs+g.guide("Install")+g.guide("Connect")+g.guide("Add a hub and a site")), "Converged")
	t.Logf("ping answers after %.0f s", time.Since(began).Seconds())
	g.run("kubectl label namespace slim slim-hub-a slim-hub-b slim-berlin pod-security.kubernetes.io/enforce=restricted")

	g.wantClosed()
	g.addParis()
	g.fleet = startApps(t, "paris", "slim.slim-paris.svc", "berlin", "slim.slim-berlin.svc")
	g.evictOnlyPod()
	g.run(upgradeSite("berlin", "--set replicaCount=2"))
	g.wantNothingLeft(guidedNodes)
	g.rollHubs()
	g.rollSites()
	g.restartSidecars()
	g.rollOutStaleSecret()
	g.changeCluster()
	g.await(g.guide("Back up")+"ls", ".snapshot")

	// A goodbye hides no outage.
	g.run(upgradeSite("berlin", "--set replicaCount=0"))
	g.await(operate(0, "status -o wide")+" || true", "NODE_GONE")
	wantText(t, g.run("! "+operate(0, "status --strict")), "group berlin is down")
}

// endingJobs begins a script whose port-forward ends with it.
const endingJobs = "trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n"

// connected runs commands in the generated directory, as an administrator with a port-forward.
func (g guided) connected(script string) string {
	g.t.Helper()
	return g.run(endingJobs + "cd slim-cluster\n{\n" + g.guide("Connect") + "} > /dev/null\n" + script)
}

// wantClosed tries each port without a certificate, from the network and by a port-forward.
func (g guided) wantClosed() {
	t := g.t
	for _, host := range []string{"slim-control-0.slim-control-replicas.slim.svc", "127.0.0.1"} {
		wantText(t, g.connected(`unset SLIM_CP_CONTEXT SLIM_CP_CONTEXTS_FILE
			! slim-cp link add a b --timeout 5s --tls.ca_file ca.pem --server `+host+":50051 2>&1"), "certificate")
		g.connected("! curl -fsS http://" + host + ":50054/console/api/cluster")
		g.connected("! curl -fsS --cacert ca.pem https://" + host + ":50054/console/api/cluster")
	}
	g.run("! " + operate(0, "node list --timeout 2s --server 127.0.0.1:50055"))
	if types := g.run("kubectl get services --all-namespaces -o jsonpath='{..spec.type}'"); strings.Trim(types, "ClusterIP ") != "" {
		t.Errorf("a port is published: %s", types)
	}
	// The console works through the port-forward.
	wantText(t, g.connected(`slim-cp console --no-browser --port 20054 > address &
		timeout 30 sh -c 'until grep -q http address; do sleep 0.2; done'
		curl -fsS "$(grep -o 'http://[^ ]*/' address)api/cluster"`), "slim-control-2")
}

// upgradeSite returns the command that changes some values of a site.
func upgradeSite(site, flags string) string {
	return fmt.Sprintf("helm upgrade slim deploy/helm/slim-site --namespace slim-%s --wait --reuse-values %s", site, flags)
}

// restartSite returns the commands that roll a site's pods.
func restartSite(site, timeout string) string {
	return fmt.Sprintf("kubectl -n slim-%s rollout restart deployment slim && kubectl -n slim-%[1]s rollout status deployment slim --timeout %s", site, timeout)
}

// guidedNodes are those of the guide, that of Paris, and a second one in Berlin.
const guidedNodes = 5

// addParis gives Berlin a site to talk to through the hubs.
func (g guided) addParis() {
	const invitation = "slim-cp group invite berlin"
	_, commands, _ := strings.Cut(g.guide("Add a hub and a site"), invitation)
	commands, _, _ = strings.Cut(invitation+commands, "slim-cp status")
	g.connected(strings.NewReplacer("hub-a hub-b berlin", "paris", "berlin", "paris").Replace(commands))
	g.wantNothingLeft(guidedNodes - 1)
}

// evictOnlyPod logs what "kubectl drain" costs a site of the guide.
func (g guided) evictOnlyPod() {
	const ofPod = "kubectl -n slim-berlin get pods -o jsonpath="
	if seconds := g.run(ofPod + "'{.items[*].spec.tolerations[*].tolerationSeconds}'"); seconds != "10 10" {
		g.t.Errorf("the pod tolerates a failed machine for %q seconds", seconds)
	}
	for range 3 {
		began, pod := time.Now(), g.run(ofPod+"'{.items[*].metadata.name}'")
		g.run(fmt.Sprintf(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}' |
			kubectl create --raw /api/v1/namespaces/slim-berlin/pods/%[1]s/eviction -f -
			kubectl -n slim-berlin wait --timeout 2m --for delete pod/%[1]s
			kubectl -n slim-berlin rollout status deployment slim --timeout 3m`, pod))
		g.wantNothingLeft(guidedNodes - 1)
		g.logCost("evict a single pod", began)
	}
}

// rollHubs also deletes a pod, whose successor starts at once. Berlin's node has a peer, so it deletes a route
// before it sets the new one (protocol C4). Each of the two moves can cost the message of that millisecond.
func (g guided) rollHubs() {
	const moves = 2
	for _, commands := range []string{
		restartSite("hub-a", "3m"), restartSite("hub-b", "3m"), restartSite("hub-a", "3m"), "kubectl -n slim-hub-a delete pods --all",
	} {
		began := time.Now()
		g.run(commands)
		g.wantNothingLeft(guidedNodes)
		g.logCost(fmt.Sprintf("%.45s", commands), began)
		if lost := g.fleet.costSince(g.t, began).lost; len(lost) > moves {
			g.t.Errorf("messages were lost at %v", lost)
		}
	}
}

// rollSites logs what each change costs. Each must leave nothing behind.
func (g guided) rollSites() {
	// Whether a new pod would dial the closed port of the paired one depends on their names, so look at the cause.
	const offered = "kubectl -n slim-hub-a get endpointslices --selector kubernetes.io/service-name=slim -o jsonpath={..port}"
	if ports := g.run(offered); ports != "" {
		g.t.Errorf("a paired hub is offered as a peer at port %s", ports)
	}
	for _, change := range []struct {
		name, commands string
		nodes          int
	}{
		{"give a hub two pods", upgradeSite("hub-a", "--set pairedHub=false,replicaCount=2"), guidedNodes + 1},
		{"roll a hub of two pods", restartSite("hub-a", "3m"), guidedNodes + 1},
		{"pair that hub again", upgradeSite("hub-a", "--set pairedHub=true"), guidedNodes},
		{"roll the site", restartSite("berlin", "3m"), guidedNodes},
		{"roll the site", upgradeSite("berlin", "--set node.config.tracing.log_level=warn"), guidedNodes},
		{"scale the site up", upgradeSite("berlin", "--set replicaCount=3"), guidedNodes + 1},
		{"roll three pods", restartSite("berlin", "3m"), guidedNodes + 1},
		{"scale the site down", upgradeSite("berlin", "--set replicaCount=1"), guidedNodes - 1},
		{"roll a single pod", restartSite("berlin", "3m"), guidedNodes - 1},
		{"scale the site up", upgradeSite("berlin", "--set replicaCount=2"), guidedNodes},
	} {
		began := time.Now()
		g.run(change.commands)
		g.wantNothingLeft(change.nodes)
		g.logCost(change.name, began)
	}
	// Any refusal would fire an alert.
	for pod := range 3 {
		metrics := g.run(fmt.Sprintf("cd slim-cluster/operators/admin && curl -fsS --cacert ca.pem --cert operator.pem --key operator.key "+
			"https://slim-control-%d.slim-control-replicas.slim.svc:50054/metrics", pod))
		for line := range strings.Lines(metrics) {
			if strings.HasPrefix(line, "slimcp_southbound_refusals_total") && !strings.HasSuffix(line, " 0\n") {
				g.t.Errorf("replica %d has %s", pod, line)
			}
		}
	}
}

// wantNothingLeft waits until the old pods have ended, and the cluster has forgotten them.
func (g guided) wantNothingLeft(nodes int) {
	g.t.Helper()
	g.await(`echo "($(kubectl get pods --all-namespaces --selector app.kubernetes.io/name=slim -o name | wc -l))"`, fmt.Sprintf("(%d)", nodes))
	g.run(operate(0, fmt.Sprint("status --strict --wait --timeout 30s --expect-nodes ", nodes)))
	g.await(operate(0, "node list -o name")+` | wc -l | sed 's/.*/(&)/'`, fmt.Sprintf("(%d)", nodes))
	status := g.run(operate(0, "status --strict --wait --timeout 30s"))
	for _, finding := range []string{"NODE_GONE", "LINK_UNSTABLE", "SERVICE_LOST"} {
		if strings.Contains(status, finding) {
			g.t.Fatalf("a clean change has left:\n%s", status)
		}
	}
}

// restartSidecars ends the sidecar of each of Berlin's pods in turn, since what a node does then depends on
// whether its name sorts before its peer's. Each pod must find its peer again, and keep its record.
func (g guided) restartSidecars() {
	for pod := range strings.FieldsSeq(g.run("kubectl -n slim-berlin get pods -o jsonpath='{.items[*].metadata.name}'")) {
		began, get := time.Now(), "kubectl -n slim-berlin get pod "+pod+" -o jsonpath="
		container := strings.TrimPrefix(g.run(get+"{.status.initContainerStatuses[0].containerID}"), "containerd://")
		g.run("ctr --namespace k8s.io tasks kill " + container)
		g.await("test $("+get+"{.status.containerStatuses[0].restartCount}) -gt 0", "")
		g.run("kubectl -n slim-berlin wait --timeout 2m --for condition=Ready pod/" + pod)
		g.await(operate(0, "ping --count 3 berlin/"+pod+" paris"), "3 of 3 answered")
		g.wantNothingLeft(guidedNodes)
		g.logCost("restart a sidecar", began)
		if events := g.run(operate(0, "node show berlin/"+pod)); strings.Contains(events, "REMOVED") {
			g.t.Errorf("the node has said goodbye:\n%s", events)
		}
	}
}

// logCost waits until messages arrive again, and logs what they have suffered since a time.
func (g guided) logCost(change string, since time.Time) {
	g.t.Helper()
	g.fleet.costSince(g.t, since) // The last gap is over when this returns.
	cost := g.fleet.costSince(g.t, since)
	g.t.Logf("%s: the longest gap is %.1f s, and %d of %d messages are lost", change, cost.gap.Seconds(), len(cost.lost), cost.sent)
}

// rollOutStaleSecret must stall, and cost no message.
func (g guided) rollOutStaleSecret() {
	t, began := g.t, time.Now()
	const pods = "kubectl -n slim-berlin get pods -o name"
	old := strings.Fields(g.run(pods))
	g.run(`kubectl -n slim-berlin patch secret slim-cp-sidecar -p '{"stringData": {"secret": "a-stale-secret-of-more-than-32-characters"}}'
		kubectl -n slim-berlin annotate pods --all refresh=now # The kubelet then gives the old pods that Secret at once.`)
	_, err := g.try(restartSite("berlin", "30s"))
	wantText(t, err, "timed out")
	g.await("kubectl -n slim-berlin logs --selector app.kubernetes.io/instance=slim -c slim-cp-sidecar", "the cluster refused the registration")
	g.run("kubectl -n slim-berlin wait --timeout 0 --for condition=Ready " + strings.Join(old, " "))
	t.Logf("a stale Secret: the rollout stalls, and all %d messages have arrived", g.fleet.wantNoLoss(t, began))

	g.run(`kubectl apply --server-side --force-conflicts --namespace slim-berlin -f slim-cluster/sites/berlin/secret.yaml
		kubectl -n slim-berlin annotate pods --all --overwrite refresh=again
		kubectl -n slim-berlin rollout status deployment slim --timeout 4m`)
	g.wantNothingLeft(guidedNodes)
	g.fleet.costSince(t, began)
}

// regenerate runs "config generate" again, and then the commands that it prints. It returns their output.
func (g guided) regenerate(flags string) string {
	g.t.Helper()
	var printed struct {
		Steps []struct{ Commands []string }
	}
	must.Succeed(g.t, json.Unmarshal([]byte(g.run("slim-cp config generate -o json "+flags)), &printed))
	script := endingJobs
	for _, step := range printed.Steps {
		for _, command := range step.Commands {
			if !strings.Contains(command, "invite NAME") {
				script += command + "\n"
			}
		}
	}
	return g.run(script)
}

// changeCluster renews, adds a reader, publishes, grows and shrinks. Sites must not notice.
func (g guided) changeCluster() {
	t, began := g.t, time.Now()
	wantText(t, g.regenerate("--renew --reader bob --address cp.example.org"), "reader")
	const asBob = "SLIM_CP_CONTEXT=bob SLIM_CP_CONTEXTS_FILE=operators/bob/contexts.yaml slim-cp "
	wantText(t, g.connected(asBob+"node list && ! "+asBob+"node drain hub/any 2>&1"), "berlin/", "PERMISSION_DENIED")
	for pod := range 3 {
		served := fmt.Sprintf("openssl s_client -connect slim-control-%d.slim-control-replicas.slim.svc:50052 < /dev/null 2> /dev/null | openssl x509", pod)
		g.run("diff <(" + served + ") <(openssl x509 -in slim-cluster/replicas/pods/server.pem)")
	}
	published := g.run(`kubectl get services --all-namespaces -o jsonpath='{range .items[?(@.spec.type!="ClusterIP")]}{.metadata.name} {.spec.ports[*].port};{end}'`)
	if published != "slim-control-southbound 50052;" {
		t.Errorf("published are: %s", published)
	}
	g.regenerate("--replicas 5")
	g.awaitHealthy(5)
	g.regenerate("--replicas 3")
	g.awaitHealthy(3)
	g.wantNothingLeft(guidedNodes)
	t.Logf("a renewal, a reader, five replicas and three again: all %d messages have arrived", g.fleet.wantNoLoss(t, began))
}
