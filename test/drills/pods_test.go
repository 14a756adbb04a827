//go:build drills

package drills_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

const (
	apiPort = 20443
	// podRemoval is how long Kubernetes takes to find that a machine is dead.
	podRemoval = 50 * time.Second
)

// podDrill cuts the power of the gateway among some pods of group a, whose peers have no keepalive.
// The drill goes on until after the pod has left the EndpointSlice.
func podDrill(name, pods, diallers string, wanted time.Duration) drill {
	return drill{
		name: name, wanted: wanted, watch: podRemoval + 6*s,
		fleet: pods + " b1@1", links: "ab", talk: "ab", diallers: diallers, pods: "a", names: 19,
		fault: onGateway("a", func(l *lab, m *machine) {
			cutPower(l, m)
			removal := time.AfterFunc(podRemoval, func() { l.slice.set(m, false) })
			l.t.Cleanup(func() { removal.Stop() })
		}),
	}
}

// thirdPod makes a3 the gateway, and keeps the link away from the application's pod afterwards. That
// pod has dialled a3, so it ends their connection when a3 is removed. It could not end one that it
// had accepted.
func thirdPod(d drill) drill {
	d.only = plain
	d.before = func(l *lab) {
		others := l.group("a")[1:]
		for _, n := range others {
			l.must("node", "drain", "a/"+n.name, "--timeout", "1m")
		}
		l.await("the link at a3", func() bool { return l.gateway("a").name == "a3" })
		for _, n := range others {
			if n.app == nil {
				l.must("node", "undrain", "a/"+n.name)
			}
		}
	}
	return d
}

// endpointSlice is as much of Kubernetes' API server as a node's discovery asks for.
type endpointSlice struct {
	port int

	mu      sync.Mutex // guards the following fields
	pods    []*machine
	version int
	changed chan struct{} // is closed at the next change
}

// startKubernetes points a group's pods to an API server of their own.
func (l *lab) startKubernetes(group string) {
	variable := l.serveSlice(l.group(group), localPort)
	for _, n := range l.group(group) {
		n.args = append([]string{"env", variable}, n.args...)
	}
}

// serveSlice lists some pods on a new host at their site, and returns the variable that leads a node there.
func (l *lab) serveSlice(pods []*machine, port int) string {
	l.slice = &endpointSlice{port: port, pods: pods, version: 1, changed: make(chan struct{})}
	listener, err := l.net.add(pods[0].site).listen(apiPort)
	must.Succeed(l.t, err)
	server := &http.Server{Handler: l.slice, ReadHeaderTimeout: setupTime}
	go func() { _ = server.Serve(listener) }() // It returns an error when it is closed.
	l.t.Cleanup(func() { must.Succeed(l.t, server.Close()) })
	return "KUBECONFIG=" + l.write("kubeconfig-"+pods[0].name, fmt.Sprintf(`
apiVersion: v1
kind: Config
current-context: lab
users: [{name: lab, user: {}}]
clusters: [{name: lab, cluster: {server: "http://%s"}}]
contexts: [{name: lab, context: {cluster: lab, user: lab}}]
`, listener.Addr()))
}

// listen opens a port of the host. A socket stays in the namespace in which it was made.
func (h *host) listen(port int) (_ net.Listener, err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer own.Close()
	if err := unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unix.Setns(int(own.Fd()), unix.CLONE_NEWNET)) }()
	return net.ListenTCP("tcp4", &net.TCPAddr{IP: h.address.AsSlice(), Port: port})
}

// set lists a pod or takes it away.
func (e *endpointSlice) set(pod *machine, listed bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pods = slices.DeleteFunc(e.pods, func(n *machine) bool { return n == pod })
	if listed {
		e.pods = append(e.pods, pod)
	}
	e.version++
	close(e.changed)
	e.changed = make(chan struct{})
}

func (e *endpointSlice) current() (slice object, changed <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	var endpoints []object
	for _, n := range e.pods {
		endpoints = append(endpoints, object{
			"addresses": []string{n.address.String()}, "conditions": object{"ready": true}, "targetRef": object{"kind": "Pod", "name": n.name},
		})
	}
	return object{
		"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "ports": []object{{"port": e.port}},
		"metadata": object{"name": "slim-1", "namespace": "slim", "resourceVersion": fmt.Sprint(e.version)}, "endpoints": endpoints,
	}, e.changed
}

// ServeHTTP answers a list, or a watch for as long as its node is there.
func (e *endpointSlice) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	slice, changed := e.current()
	if r.URL.Query().Get("watch") != "true" {
		list := object{"apiVersion": slice["apiVersion"], "kind": "EndpointSliceList", "metadata": slice["metadata"], "items": []object{slice}}
		_ = json.NewEncoder(w).Encode(list) // A node that gets no answer asks again.
		return
	}
	for json.NewEncoder(w).Encode(object{"type": "MODIFIED", "object": slice}) == nil && http.NewResponseController(w).Flush() == nil {
		select {
		case <-changed:
			slice, changed = e.current()
		case <-r.Context().Done():
			return
		}
	}
}
