package clusterfiles

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

const (
	inventoryFile = "inventory.json"
	firstOperator = "admin"

	// guardedFormat is the format number of a directory with roles or shared settings.
	guardedFormat = 2
	// oldVersionGuard is a fake operator that versions 0.5.0 to 0.9.0 have written, and that decode drops.
	oldVersionGuard = "NOT DAMAGED: this directory needs slim-cp 0.5.0 or later"
)

var errNewerFormat = errors.New("a newer slim-cp has written it: use that version")

// inventory is the state that "config generate" keeps between runs, in inventory.json.
type inventory struct {
	Format    int       `json:"format,omitempty"`
	Replicas  []Replica `json:"replicas"`
	Addresses []string  `json:"addresses,omitempty"`
	// Kubernetes is nil unless the replicas are pods.
	Kubernetes *Kubernetes `json:"kubernetes,omitempty"`
	// Operators are the users who have a folder, whatever their role.
	Operators []string `json:"operators"`
	// Roles maps each operator to the role that "config generate" has assigned. It is nil until a run
	// needs roles.
	Roles map[string]string `json:"roles,omitzero"`
	// HasSharedSettings is true if the replicas' files include shared settings. A missing settings file
	// is then an error, so that the next run does not silently drop those settings.
	HasSharedSettings bool `json:"settings,omitempty"`
	// Digests has the SHA-256 of each generated file, and of its previous version. The inventory is
	// written before the files, so after an interrupted run neither version is mistaken for an edit.
	Digests map[string][]string `json:"digests"`
}

func (v *inventory) decode(content []byte) error {
	err := json.Unmarshal(input.ToUTF8(content), v)
	if v.Format > guardedFormat { // Checked before err, since a newer format may change a field's type.
		return errNewerFormat
	}
	if err != nil {
		return err
	}
	v.Operators = slices.DeleteFunc(v.Operators, func(name string) bool { return name == oldVersionGuard })
	if len(v.Replicas) == 0 || v.Digests == nil {
		return errors.New("it lacks replicas or digests")
	}
	for _, replica := range v.Replicas {
		if !validReplicaName.MatchString(replica.Name) {
			return fmt.Errorf("%.80q is not the name of a replica", replica.Name)
		}
	}
	for name, role := range v.Roles {
		if !slices.Contains(v.Operators, name) || role != roleNone && !slices.Contains(rolesByRank, role) {
			return fmt.Errorf("it gives the role %.80q to %.80q, and does not know one of them", role, name)
		}
	}
	if placement := v.Kubernetes; placement != nil {
		if err := cmp.Or(CheckNamespace(placement.Namespace), placement.validate()); err != nil {
			return err
		}
	}
	_, err = parseHosts(slices.Concat(v.hosts(), v.Addresses))
	return cmp.Or(err, checkOperators(v.Operators))
}

func (v *inventory) encode() ([]byte, error) {
	written := *v
	written.Format = 0
	if v.Roles != nil || v.HasSharedSettings {
		written.Format = guardedFormat
	}
	content, err := json.MarshalIndent(written, "", "  ")
	return append(content, '\n'), err
}

func (v *inventory) hosts() (hosts []string) {
	for _, replica := range v.Replicas {
		hosts = append(hosts, replica.Host)
	}
	return hosts
}

// hostsForSites returns the hosts that invitations name.
func (v *inventory) hostsForSites() []string {
	switch {
	case len(v.Addresses) > 0:
		return v.Addresses
	case v.Kubernetes != nil:
		return []string{v.Kubernetes.serviceHost()}
	}
	return v.hosts()
}

// hostsForOperators returns the hosts that the contexts of operators name. Pods are reached by a port-forward.
func (v *inventory) hostsForOperators() []string {
	if v.Kubernetes != nil {
		return []string{"127.0.0.1"}
	}
	return v.hosts()
}

// keysDir returns the directory in which a running replica finds its certificates and keys.
func (v *inventory) keysDir() string {
	if v.Kubernetes != nil {
		return podKeysDir
	}
	return installDir
}

// everHadFolder reports whether a folder was ever generated for an operator, even a removed one: the
// digests of its files stay in the inventory.
func (v *inventory) everHadFolder(operator string) bool {
	return v.Digests[OperatorFolder(operator)+"/"+ContextsFile] != nil
}

// isRetiredReplica reports whether a replica of this name once had a folder, and has been removed.
func (v *inventory) isRetiredReplica(name string) bool {
	return v.Digests[Replica{Name: name}.Folder()+"/"+replicaFileName] != nil && !v.hasReplica(name)
}

func (v *inventory) hasReplica(name string) bool {
	return slices.ContainsFunc(v.Replicas, func(replica Replica) bool { return replica.Name == name })
}

// union returns the entries of all lists in their order, each once.
func union(lists ...[]string) (all []string) {
	seen := map[string]bool{}
	for _, entry := range slices.Concat(lists...) {
		if !seen[entry] {
			seen[entry] = true
			all = append(all, entry)
		}
	}
	return all
}
