package clusterfiles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The files of a generated directory that the printed next steps refer to.
const (
	CAFile       = "ca.pem"
	TopologyFile = "fleet.yaml"
	SettingsFile = "all-replicas.yaml"

	// These two files are in an operator's folder.
	ContextsFile    = "contexts.yaml"
	InvitationsFile = "invitations.yaml"
)

const replicasFolder = "replicas"

// ErrNoReplicas is returned if a request would leave the directory without a replica.
var ErrNoReplicas = errors.New("there is no replica")

// FlagError is returned if a request does not fit the kind of cluster: machines or pods.
type FlagError struct{ error }

// Replica is one machine of the cluster.
type Replica struct {
	Name string `json:"name"`
	Host string `json:"host"`
}

// Folder returns the replica's folder within the directory.
func (r Replica) Folder() string { return replicasFolder + "/" + r.Name }

// OperatorFolder returns an operator's folder within the directory.
func OperatorFolder(name string) string { return "operators/" + name }

// Request describes how a run changes the directory. What earlier runs have added stays.
type Request struct {
	Hosts     []string
	Addresses []string // further hosts that lead to the replicas, such as a load balancer
	// Admins, Operators and Readers are the users who get these roles.
	Admins, Operators, Readers []string
	Remove                     []string // replicas, addresses and operators to remove; their folders stay
	Hubs                       []string // the complete list of hubs; empty leaves the topology as it is
	Renew                      bool
	// Force adds a user who was removed before.
	Force bool
	// DryRun writes nothing. The result is that of the same run without it.
	DryRun bool
	// Kubernetes is true to create a new cluster of pods. Placement and Pods also apply to an existing
	// cluster of pods, and may be zero.
	Kubernetes bool
	Placement  Kubernetes
	Pods       int
}

// Users returns all names to which the request gives a role.
func (r *Request) Users() []string { return slices.Concat(r.Admins, r.Operators, r.Readers) }

// Normalize validates the hosts and names, and converts each host to its canonical form.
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
	named := slices.Concat(union(r.Admins), union(r.Operators), union(r.Readers))
	for i, name := range named {
		if slices.Contains(named[:i], name) {
			return fmt.Errorf("%.80q cannot have two roles", name)
		}
	}
	if r.Pods < 0 || r.Pods > maxPods {
		return fmt.Errorf("%d replicas: accepted are 1 to %d", r.Pods, maxPods)
	}
	return cmp.Or(checkOperators(r.Users()), checkHubs(r.Hubs), r.Placement.validate())
}

// Result describes the directory after a run.
type Result struct {
	IsNewCluster bool // true if this was the directory's first run
	Replicas     []Replica
	Added        []Replica
	Retired      []Replica
	// Moved are the replicas in Added that have kept their name on a new host, and may be running already.
	Moved []Replica
	// ReplicasToRestart names the replicas whose files have changes that SIGHUP does not reload.
	ReplicasToRestart []string
	// Operators are all users who have a folder. Readers are the Operators who can change nothing.
	Operators, Readers []string
	// Grants are the roles in the generated files. If there are none, every operator's certificate has
	// the role admin.
	Grants []Grant
	// Roles maps each operator to the role of its certificate, or to "" if it has no role.
	Roles map[string]string
	// AccessLines describe who has access, with one line for each kind of caller. HasOpenPorts is true
	// if the settings leave a port unprotected, for example open to unauthenticated clients.
	AccessLines  []string
	HasOpenPorts bool
	// AccessChanged is true if the run may have changed who has which role.
	AccessChanged bool
	// RemovedOperators and RemovedAddresses are the operators and addresses that the run has removed.
	RemovedOperators, RemovedAddresses []string
	// UsesLowPort is true if a replica listens on a port below 1024. The folders of machines then have
	// the DropInFile, which their units need.
	UsesLowPort bool
	// ReplicasWithOtherRoles names the replicas whose edited files grant other roles than the generated files.
	ReplicasWithOtherRoles []string
	// OutsideInputs has, by replica's name, the files and the $VARIABLES that it needs besides its folder.
	OutsideInputs map[string][]string
	// NewHubs are the hubs that the run has added to the topology.
	NewHubs []string
	// KeysExisted is true if the encryption keys were in the directory before the run.
	KeysExisted   bool
	SiteAddresses []string // the HOST:PORTs that sites dial
	Written       []string // the new and changed files within the directory
	// IssuedCerts counts the new certificates, and KeptCerts the user's own certificates, which the run
	// left alone.
	IssuedCerts, KeptCerts int
	Warnings               []string
	// Kubernetes is nil unless the replicas are pods. Published is true if the cluster has an address
	// for sites outside Kubernetes.
	Kubernetes *Kubernetes
	Published  bool
}

// FolderOf returns the folder that has a replica's files.
func (r Result) FolderOf(replica Replica) string {
	if r.Kubernetes != nil {
		return podsFolder
	}
	return replica.Folder()
}

// Changed reports whether the run has written to a folder.
func (r Result) Changed(folder string) bool {
	return slices.ContainsFunc(r.Written, func(name string) bool { return strings.HasPrefix(name, folder+"/") })
}

// IsGenerated reports whether Generate has written a directory.
func IsGenerated(root string) bool { return (&directory{root: root}).has(inventoryFile) }

// Generate creates or updates the directory with a cluster's configuration files and certificates. The
// caller must prevent concurrent runs in it.
func Generate(ctx context.Context, root string, request Request) (Result, error) {
	if err := request.Normalize(); err != nil {
		return Result{}, err
	}
	d, err := openDirectory(ctx, root)
	if err != nil {
		return Result{}, err
	}
	if request, err = d.inventory.resolvePods(request); err != nil {
		return Result{}, FlagError{err}
	}
	from, err := d.openSources(ctx)
	if err != nil {
		return Result{}, err
	}
	d.inventory.HasSharedSettings = from.shared != nil
	edited, err := d.editedSettings(ctx)
	if err != nil {
		return Result{}, err
	}
	own := handwrittenRoles{shared: from.sharedRoles(), edited: edited}
	c, err := d.inventory.apply(request, own)
	if err != nil {
		return Result{}, err
	}
	d.warnings = append(d.warnings, c.warnings...)
	if err := d.updateTopology(ctx, request.Hubs); err != nil {
		return Result{}, err
	}
	d.warnOfWeakHubs(request.Hubs)
	// The replicas' files differ only in their names and addresses, so one stands for all.
	sample, err := d.replicaFile(d.inventory.Replicas[0], from)
	if err != nil {
		return Result{}, err
	}
	if err := cmp.Or(d.checkSettings(sample, from), d.checkRoles(sample.settings, request, own, c),
		d.refuseUnknownNames(c.unknownNames, sample.settings)); err != nil {
		return Result{}, err
	}
	d.warnOfOpenPorts(sample.settings)
	d.warnOfPorts(sample.settings)
	d.warnOfFleetKeys(ctx, from.shared, sample.settings)
	if d.inventory.Kubernetes != nil {
		err = d.updateChartFiles(ctx, sample.settings, from, request.Renew)
	} else {
		err = d.updateReplicas(ctx, from, request.Renew, c)
	}
	if err != nil {
		return Result{}, err
	}
	for _, name := range d.inventory.Operators {
		if err := d.updateOperator(ctx, name, roleOf(sample.settings, name), from, request.Renew); err != nil {
			return Result{}, err
		}
		d.warnOfUnlistedCertificate(ctx, name, sample.settings)
	}
	if request.Renew && d.issuedCerts == 0 {
		return Result{}, fmt.Errorf("--renew can renew nothing: all %d certificates in %s are your own, or their keys are; delete those that it should issue", d.keptCerts, root)
	}
	if !request.DryRun {
		if err := d.commit(); err != nil {
			return Result{}, err
		}
	}
	d.warnOfReadableKeys()
	return d.result(c, from, sample.settings), nil
}

// multiLineError is an error with one line for each reason.
type multiLineError []string

func (r multiLineError) Error() string { return strings.Join(r, "\n") }

// Lines returns the reasons, so that a command can print each as a separate error.
func (r multiLineError) Lines() []string { return r }

func (d *directory) result(c inventoryChange, from sources, settings *yaml.Node) Result {
	result := Result{
		IsNewCluster: !d.generatedBefore, Replicas: d.inventory.Replicas, Added: c.added, Retired: c.retired, ReplicasToRestart: d.replicasToRestart,
		Operators: d.inventory.Operators, ReplicasWithOtherRoles: d.replicasWithOtherRoles, NewHubs: d.newHubs,
		AccessChanged: d.accessChanged || len(c.newNonAdmins) > 0 || len(c.removedOperators) > 0,
		SiteAddresses: withPort(d.inventory.hostsForSites(), from.port("southbound")),
		IssuedCerts:   d.issuedCerts, KeptCerts: d.keptCerts, Warnings: union(d.warnings),
		Kubernetes: d.inventory.Kubernetes, Published: len(d.inventory.Addresses) > 0,
	}
	result.Moved = slices.DeleteFunc(slices.Clone(c.added), func(replica Replica) bool { return slices.Contains(c.newlyNamed, replica) })
	result.RemovedOperators, result.RemovedAddresses = c.removedOperators, c.removedAddresses
	result.OutsideInputs = map[string][]string{}
	for _, replica := range result.Replicas {
		result.OutsideInputs[replica.Name] = d.outsideInputs(replica, from.shared)
	}
	result.UsesLowPort = len(lowPortListeners(settings)) > 0
	result.Grants = grantsOf(northboundListeners(settings)[0]) // checkSettings has verified that there is a listener.
	result.AccessLines, result.HasOpenPorts = d.describeAccess(settings), len(d.exposures(settings)) > 0
	result.Roles = map[string]string{}
	for _, name := range result.Operators {
		result.Roles[name] = roleOf(settings, name)
		if result.Roles[name] == roleReader {
			result.Readers = append(result.Readers, name)
		}
	}
	for _, written := range slices.Concat(d.pendingSources, d.pendingDerived) {
		result.Written = append(result.Written, written.name)
	}
	result.KeysExisted = !slices.ContainsFunc(result.Written, encryptionKeyName.MatchString)
	return result
}
