package clusterfiles

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"
)

// DropInFile is the systemd drop-in in the folder of a replica that listens on a port below 1024, which
// the replica's unit then needs.
const DropInFile = "low-port.conf"

const firstUnprivilegedPort = 1024

// defaultPorts are the ports in templates/slim-cp.yaml, by section.
var defaultPorts = map[string]string{"northbound": "50051", "southbound": "50052", "cluster": "50053"}

// port returns the port of a section's generated listener, which the shared settings may have changed.
func (s sources) port(section string) string {
	_, port := listener{section, lookUp(s.shared, section)}.hostAndPort()
	return cmp.Or(port, defaultPorts[section])
}

// lowPortListeners returns the listeners on ports below 1024, which a process may open only with a capability.
func lowPortListeners(settings *yaml.Node) []listener {
	return slices.DeleteFunc(listenersOf(settings, "northbound", "southbound", "cluster", "admin"), func(l listener) bool {
		_, port := l.hostAndPort()
		number, _ := strconv.Atoi(port) // A missing port parses as 0, for which the system chooses a high port.
		return number == 0 || number >= firstUnprivilegedPort
	})
}

// updateDropIn adds the systemd drop-in to a replica's folder, if the replica listens on a port below 1024.
func (d *directory) updateDropIn(ctx context.Context, replica Replica, settings *yaml.Node) error {
	if len(lowPortListeners(settings)) == 0 {
		return nil
	}
	content, err := render(DropInFile, nil)
	if err != nil {
		return err
	}
	name := replica.Folder() + "/" + DropInFile
	if !d.has(name) { // A new drop-in needs a restart, since a process gets its capabilities only at its start.
		d.replicasToRestart = union(d.replicasToRestart, []string{replica.Name})
	}
	return d.putOrWriteBeside(ctx, file{name, content})
}

// warnOfPorts warns of ports that the generated files cannot handle: a port below 1024 in a pod, or an
// endpoint without a numeric port.
func (d *directory) warnOfPorts(settings *yaml.Node) {
	if d.inventory.Kubernetes != nil {
		for _, l := range lowPortListeners(settings) {
			d.warnOfKey(l.key+".endpoint", "a pod may be unable to listen on a port below 1024, and would then not start: %s", lowPortForPods)
		}
		return
	}
	for _, section := range []string{"northbound", "southbound", "cluster"} {
		generated := listenersOf(settings, section)[0] // checkSettings has verified that there is a listener.
		if _, port := generated.hostAndPort(); port == "" && generated.endpoint() != "" {
			d.warnOfKey(section+".endpoint", "it has no port as a number, so the generated addresses name the port %s", defaultPorts[section])
		}
	}
}

const lowPortForPods = "for a port such as 443, let a load balancer forward it to the generated port"

// warnOfMovedSouthbound warns if a replica's new settings drop the southbound port of its previous
// settings, which joined sites still dial.
func (d *directory) warnOfMovedSouthbound(before, after *yaml.Node) {
	portOf := func(l listener) string {
		_, port := l.hostAndPort()
		return port
	}
	earlier := listenersOf(before, "southbound")
	if len(earlier) == 0 || portOf(earlier[0]) == "" {
		return
	}
	old := portOf(earlier[0])
	if !slices.ContainsFunc(listenersOf(after, "southbound"), func(l listener) bool { return portOf(l) == old }) {
		d.warnOfKey("southbound.endpoint", "sites that have joined still dial the port %s: change it in their files, "+
			"or keep it and add a listener (docs/change.md#port-443)", old)
	}
}
