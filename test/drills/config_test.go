//go:build drills

package drills_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// The ports are those of the files in deploy/, moved below the range that clients get.
const southboundPort, clusterPort, adminPort, localPort, linkPort = 20052, 20053, 20054, 26357, 26359

// object is a mapping of a YAML document.
type object = map[string]any

// at returns the mapping at the end of a path of keys and indexes.
func at(value any, path ...any) object {
	for _, step := range path {
		if index, ok := step.(int); ok {
			value = value.([]any)[index]
		} else {
			value = value.(object)[step.(string)]
		}
	}
	return value.(object)
}

// shipped returns a file of deploy/ with the ports and paths of the lab.
func (l *lab) shipped(path string) string {
	text, err := os.ReadFile(filepath.Join("..", "..", "deploy", path))
	must.Succeed(l.t, err)
	return strings.NewReplacer("5005", "2005", "4635", "2635", "4636", "2636", "/etc/slim", l.ca.Path("")).Replace(string(text))
}

func (l *lab) parse(text string) (document object) {
	must.Succeed(l.t, yaml.Unmarshal([]byte(text), &document))
	return document
}

func (l *lab) render(document object) string {
	text, err := yaml.Marshal(document)
	must.Succeed(l.t, err)
	return string(text)
}

func (l *lab) write(name, text string) string {
	path := filepath.Join(l.folder, name)
	must.Succeed(l.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// replicaConfig leaves every time that a fault depends on at its default, or takes it from
// the fast profile. Operators use a socket in the file system, which no fault cuts off.
func (l *lab) replicaConfig(r *machine) string {
	config := l.parse(fmt.Sprintf(`
northbound: {endpoint: %q, tls: {insecure: true}}
southbound: {endpoint: "%[2]s:%[3]d", tls: {source: %[4]s}}
cluster: {name: %[5]s, data_dir: %[6]q, endpoint: "%[2]s:%[7]d", insecure: true, autopilot: {stabilization_time: 300ms}}
admin: {endpoint: "%[2]s:%[8]d"}
`, l.socket(r), r.address, southboundPort, l.ca.Issue(l.t, r.name, "slim-cp.example.org", r.name+".example.org"),
		r.name, filepath.Join(l.folder, r.name), clusterPort, adminPort))
	if l.profiled {
		config["admin"] = object{"endpoint": "unix://" + l.adminSocket(r)}
	}
	if l.sweep != 0 {
		config["reconciler"] = object{"reconcile_period": l.sweep.String()}
	}
	if l.profile == fast {
		for key, section := range l.parse(l.shipped("fast/slim-cp.yaml")) {
			if own, ok := config[key].(object); ok {
				maps.Copy(at(section), own)
			}
			config[key] = section
		}
	}
	return l.render(config)
}

// nodeConfig is the sample of deploy/, less what the profile leaves out.
func (l *lab) nodeConfig(n *machine) string {
	sample := "node/node.yaml"
	if l.profile == fast {
		sample = "fast/node.yaml"
	}
	text := l.shipped(sample)
	if keys, ok := leftOut[l.profile]; ok {
		text = regexp.MustCompile(`(?m)^ *(`+keys+`):.*\n`).ReplaceAllString(text, "")
	}
	config := l.parse(text)
	service := at(config, "services", "slim/0")
	service["node_id"], service["domain_name"] = n.name, n.group()

	if n.sidecar != nil {
		at(service, "controller")["clients"] = at(l.parse(l.sidecarFile(n, "node/with-sidecar.yaml")), "services", "slim/0", "controller")["clients"]
	}

	server, external := at(service, "dataplane", "servers", 1), n.address
	if n.group() == l.shared {
		external = sharedAddress
	}
	server["metadata"] = object{"external_endpoint": fmt.Sprintf("%s:%d", external, linkPort)}
	if l.onlyDials(n) {
		delete(server, "metadata")
	}
	if l.transport == plain {
		server["tls"] = object{"insecure": true}
	}
	if l.transport == mutual {
		l.nodeWithMTLS(n, service)
	}

	var peers []object
	for _, sibling := range l.group(n.group()) {
		if sibling != n {
			peer := maps.Clone(at(service, "peers", "discovery", "peers", 0))
			peer["node_id"], peer["endpoint"] = sibling.name, fmt.Sprintf("http://%s:%d", sibling.address, localPort)
			peers = append(peers, peer)
		}
	}
	at(service, "peers", "discovery")["peers"] = peers
	if peers == nil {
		delete(service, "peers")
		delete(config, "runtime")
	}
	if strings.Contains(l.pods, n.group()) {
		at(service, "peers")["discovery"] = object{"type": "kubernetes", "namespace": "slim", "service_name": "slim", "port": localPort}
		// With it, the pod that accepted the connection notices a dead peer, and the other does not.
		if !l.podsPing {
			delete(at(service, "dataplane", "servers", 0), "keepalive")
		}
	}
	return l.render(config)
}

func (l *lab) onlyDials(n *machine) bool { return strings.Contains(l.diallers, n.group()) }

// haproxyConfig sends all nodes to the last replica while that is up.
func (l *lab) haproxyConfig() string {
	text := l.shipped("proxy/haproxy.cfg")
	for _, r := range l.replicas {
		text = strings.Replace(text, r.name+".example.org:", r.address.String()+":", 1)
	}
	return regexp.MustCompile(`(?m)^ *server cp-[12] .*`).ReplaceAllString(text, "$0 backup")
}
