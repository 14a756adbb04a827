package dev

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/slim-cp/slim-cp/internal/selfsigned"
)

const (
	// DefaultPort is the first port where none is asked for and it is free.
	DefaultPort = 14050
	// Ports is how many consecutive ports a cluster takes: the console's, the nodes', and four
	// for each replica.
	Ports = 14
	// portStep and portTries say which other ports are tried.
	portStep, portTries = 20, 100

	// keptFile marks a data directory as that of a dev cluster.
	keptFile     = "dev.json"
	topologyFile = "topology.yaml"
	// NodeFile is the configuration for a real node.
	NodeFile = "node.yaml"
)

var replicaNames = []string{"cp-1", "cp-2", "cp-3"}

// The listeners of a replica, in the order of their ports.
const (
	northbound = iota
	southbound
	clusterPort
	admin
	listeners
)

// ports is the first port of a cluster.
type ports int

func (p ports) at(offset int) string { return fmt.Sprintf("127.0.0.1:%d", int(p)+offset) }
func (p ports) console() string      { return p.at(0) }
func (p ports) nodes() string        { return p.at(1) }

// of returns the address of one listener at each replica.
func (p ports) of(listener int) []string {
	addresses := make([]string, len(replicaNames))
	for i := range addresses {
		addresses[i] = p.at(2 + i*listeners + listener)
	}
	return addresses
}

// take checks that all ports are free, and keeps those of the console and the nodes, by which
// a second cluster sees that the others are spoken for.
func (p ports) take() (kept []net.Listener, err error) {
	for offset := range Ports {
		listener, err := net.Listen("tcp", p.at(offset))
		if err != nil {
			for _, each := range kept {
				_ = each.Close()
			}
			return nil, fmt.Errorf("the ports %d to %d are not all free: %w", p, p+Ports-1, err)
		}
		if offset < 2 {
			kept = append(kept, listener)
		} else {
			_ = listener.Close()
		}
	}
	return kept, nil
}

// takePorts takes the ports of an earlier run, else those that are asked for, else free ones.
func takePorts(asked, earlier int) (p ports, held []net.Listener, err error) {
	switch {
	case earlier != 0 && asked != 0 && asked != earlier:
		return 0, nil, fmt.Errorf("--port %d: the cluster in this data directory has port %d", asked, earlier)
	case earlier != 0:
		if held, err = ports(earlier).take(); err != nil {
			err = fmt.Errorf("%w; the cluster in this data directory needs them, and may be running already", err)
		}
		return ports(earlier), held, err
	case asked != 0:
		if held, err = ports(asked).take(); err != nil {
			err = fmt.Errorf("%w; without --port, free ones are chosen", err)
		}
		return ports(asked), held, err
	}
	for try := range portTries {
		p = ports(DefaultPort + try*portStep)
		if held, err = p.take(); err == nil {
			break
		}
	}
	return p, held, err
}

// kept is what a data directory remembers beside the replicas' state.
type kept struct {
	Port   int `json:"port"`
	Groups int `json:"groups"`
	// Topology is the one that was applied last, empty before the first start is complete.
	Topology string `json:"topology"`
}

// readKept refuses a directory with files of something else, which would be overwritten.
func readKept(folder string) (k kept, err error) {
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0 {
		return k, nil
	}
	if err != nil {
		return k, fmt.Errorf("--data-dir: %w", err)
	}
	text, err := os.ReadFile(filepath.Join(folder, keptFile))
	if errors.Is(err, fs.ErrNotExist) {
		return k, fmt.Errorf("--data-dir %s holds other files than those of a dev cluster: name a new or empty directory", folder)
	}
	if err == nil {
		err = json.Unmarshal(text, &k)
	}
	if err != nil {
		return k, fmt.Errorf("--data-dir: %s: %w", filepath.Join(folder, keptFile), err)
	}
	return k, nil
}

func (k kept) write(folder string) error {
	text, err := json.Marshal(k)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, keptFile), text, 0o600)
}

// replicaConfig has paths relative to the folder, which may then be moved. The topology is not
// in it, so that a restart does not undo "topology apply".
const replicaConfig = `northbound: {endpoint: %[2]q, tls: {insecure: true}}
southbound:
  endpoint: %[3]q
  tls: {source: {type: file, cert: %[1]s.pem, key: %[1]s.key}}
cluster:
  name: %[1]s
  data_dir: %[1]s
  endpoint: %[4]q
  tls:
    source: {type: file, cert: %[1]s.pem, key: %[1]s.key}
    client_ca: {type: file, path: ca.pem}
  bootstrap_expect: 3
  join: [%[6]s]
  autopilot: {stabilization_time: 1s}
admin: {endpoint: %[5]q}
`

const nodeConfig = `services:
  slim/0:
    node_id: node-1
    domain_name: berlin
    dataplane:
      servers:
        - endpoint: "127.0.0.1:14001"
          tls: {insecure: true}
          keepalive: {max_connection_age: 100y}
          metadata: {external_endpoint: "127.0.0.1:14001"}
    controller:
      clients:
        - endpoint: "https://%s"
          tls: {ca_source: {type: file, path: %q}}
          connect_timeout: 3s
`

// NodeConfig returns the configuration of a real node of the cluster.
func (c *Cluster) NodeConfig() string {
	return fmt.Sprintf(nodeConfig, c.ports.nodes(), filepath.Join(c.folder, selfsigned.AuthorityFile))
}

// writeFiles writes what the replicas and a real node need.
func (c *Cluster) writeFiles() error {
	if err := os.MkdirAll(c.folder, 0o700); err != nil {
		return err
	}
	if err := c.kept.write(c.folder); err != nil {
		return err
	}
	problems := []error{c.write(NodeFile, c.NodeConfig())}
	var leaves []selfsigned.Leaf // Those of an earlier run stay, since nodes trust them.
	p := c.ports
	for i, name := range replicaNames {
		leaves = append(leaves, selfsigned.Leaf{Name: name, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}, KeyMode: 0o600})
		problems = append(problems, c.write(name+".yaml", fmt.Sprintf(replicaConfig, name,
			p.of(northbound)[i], p.of(southbound)[i], p.of(clusterPort)[i], p.of(admin)[i], `"`+strings.Join(p.of(clusterPort), `", "`)+`"`)))
	}
	return errors.Join(append(problems, selfsigned.Write(c.folder, "slim-cp dev authority", 0o600, leaves...))...)
}

func (c *Cluster) write(name, text string) error {
	return os.WriteFile(filepath.Join(c.folder, name), []byte(text), 0o600)
}

// Topologies are the built-in ones, by name. With "none", commands manage the topology.
var Topologies = map[string]string{
	"mesh": `topology: {links: [{group: "*", neighbors: ["*"]}]}`,
	"star": `topology: {links: [{group: group-1, neighbors: ["*"]}]}`,
	"none": `topology: {}`,
}
