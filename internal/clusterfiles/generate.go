package clusterfiles

import (
	"context"
	"errors"
	"slices"
	"strings"
)

// The files that the next commands name.
const (
	CAFile       = "ca.pem"
	TopologyFile = "fleet.yaml"
	ContextsFile = "contexts.yaml" // in an operator's folder
)

const replicasFolder = "replicas"

// ErrNoReplicas says that neither the request nor the directory has a replica.
var ErrNoReplicas = errors.New("there is no replica")

// Replica is one machine of the cluster.
type Replica struct {
	Name string `json:"name"`
	Host string `json:"host"`
}

// Folder returns the replica's folder within the directory.
func (r Replica) Folder() string { return replicasFolder + "/" + r.Name }

// OperatorFolder returns an operator's folder within the directory.
func OperatorFolder(name string) string { return "operators/" + name }

// Request says how a run changes the directory. What earlier runs have added stays.
type Request struct {
	Hosts     []string
	Addresses []string // further hosts that lead to the replicas, such as a load balancer
	Operators []string
	Remove    []string // replicas, addresses and operators; their folders stay
	Renew     bool
}

// Normalize checks the hosts and names, and gives each host its one spelling.
func (r *Request) Normalize() (err error) {
	if r.Hosts, err = parseHosts(r.Hosts); err != nil {
		return err
	}
	if len(union(r.Hosts)) < len(r.Hosts) {
		return errors.New("a host is given twice: each replica needs its own")
	}
	if r.Addresses, err = parseHosts(r.Addresses); err != nil {
		return err
	}
	return checkOperators(r.Operators)
}

// Result describes the directory after a run.
type Result struct {
	First      bool // no run came before
	Replicas   []Replica
	Added      []Replica
	Operators  []string
	Southbound []string // the HOST:PORTs that sites dial
	Written    []string // the new and changed files within the directory
	Warnings   []string
}

// Changed reports whether the run has written to a folder.
func (r Result) Changed(folder string) bool {
	return slices.ContainsFunc(r.Written, func(name string) bool { return strings.HasPrefix(name, folder+"/") })
}

// IsGenerated reports whether Generate has written a directory.
func IsGenerated(root string) bool { return (&directory{root: root}).has(inventoryFile) }

// Generate makes or updates a directory. The caller keeps other runs out of it.
func Generate(ctx context.Context, root string, request Request) (Result, error) {
	if err := request.Normalize(); err != nil {
		return Result{}, err
	}
	d, err := openDirectory(ctx, root)
	if err != nil {
		return Result{}, err
	}
	before := d.inventory.hosts()
	if d.warnings, err = d.inventory.change(request); err != nil {
		return Result{}, err
	}
	from, err := d.openSources(ctx)
	if err != nil {
		return Result{}, err
	}
	for _, replica := range d.inventory.Replicas {
		if err := d.updateReplica(ctx, replica, from, request.Renew); err != nil {
			return Result{}, err
		}
	}
	for _, name := range d.inventory.Operators {
		if err := d.updateOperator(ctx, name, from, request.Renew); err != nil {
			return Result{}, err
		}
	}
	return d.result(before), d.commit()
}

func (d *directory) result(hostsBefore []string) Result {
	dialled := d.inventory.Addresses
	if len(dialled) == 0 {
		dialled = d.inventory.hosts()
	}
	result := Result{
		First: !d.used, Replicas: d.inventory.Replicas, Operators: d.inventory.Operators,
		Southbound: withPort(dialled, southboundPort), Warnings: union(d.warnings),
	}
	for _, replica := range result.Replicas {
		if !slices.Contains(hostsBefore, replica.Host) {
			result.Added = append(result.Added, replica)
		}
	}
	for _, written := range slices.Concat(d.sources, d.derived) {
		result.Written = append(result.Written, written.name)
	}
	return result
}
