package clusterfiles

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/internal/input"
)

const (
	inventoryFile = "inventory.json"
	firstOperator = "admin"
)

// inventory is what one run leaves for the next.
type inventory struct {
	Replicas  []Replica `json:"replicas"`
	Addresses []string  `json:"addresses,omitempty"`
	Operators []string  `json:"operators"`
	// Digests has the SHA-256 of each generated file, and that of its version before. The inventory is
	// written ahead of the files, so after an interrupted run neither version is taken for an edit.
	Digests map[string][]string `json:"digests"`
}

func (v *inventory) decode(content []byte) error {
	if err := json.Unmarshal(input.Text(content), v); err != nil {
		return err
	}
	if len(v.Replicas) == 0 || v.Digests == nil {
		return errors.New("it lacks replicas or digests")
	}
	for _, replica := range v.Replicas {
		if !validReplicaName.MatchString(replica.Name) {
			return fmt.Errorf("%.80q is not the name of a replica", replica.Name)
		}
	}
	_, err := parseHosts(slices.Concat(v.hosts(), v.Addresses))
	return cmp.Or(err, checkOperators(v.Operators))
}

func (v *inventory) hosts() (hosts []string) {
	for _, replica := range v.Replicas {
		hosts = append(hosts, replica.Host)
	}
	return hosts
}

// change removes before it adds, so that a replica can keep its name on another host.
func (v *inventory) change(request Request) (warnings []string, err error) {
	for _, name := range request.Remove {
		if !v.remove(name) {
			warnings = append(warnings, fmt.Sprintf("there is no replica, address or operator %.80q to remove", name))
		}
	}
	all := slices.Concat(v.hosts(), request.Hosts)
	for _, host := range request.Hosts {
		if slices.Contains(v.hosts(), host) {
			continue
		}
		name := replicaName(host, all)
		taken := slices.ContainsFunc(v.Replicas, func(other Replica) bool { return other.Name == name })
		if taken || !validReplicaName.MatchString(name) {
			return nil, fmt.Errorf("host %s: another replica's name begins the same: give another name or its address", host)
		}
		v.Replicas = append(v.Replicas, Replica{Name: name, Host: host})
	}
	if len(v.Replicas) == 0 {
		return nil, ErrNoReplicas
	}
	v.Addresses, v.Operators = union(v.Addresses, request.Addresses), union(v.Operators, request.Operators)
	if len(v.Operators) == 0 {
		v.Operators = []string{firstOperator}
	}
	if count := len(v.Replicas); count%2 == 0 {
		warnings = append(warnings, fmt.Sprintf("%d replicas survive no more failures than %d", count, count-1))
	}
	return warnings, nil
}

func (v *inventory) remove(name string) (found bool) {
	host, _ := parseHost(name) // An operator's name need not be a host.
	named := func(entry string) bool {
		matches := entry == name || entry == host
		found = found || matches
		return matches
	}
	v.Replicas = slices.DeleteFunc(v.Replicas, func(r Replica) bool { return named(r.Name) || named(r.Host) })
	v.Addresses = slices.DeleteFunc(v.Addresses, named)
	v.Operators = slices.DeleteFunc(v.Operators, named)
	return found
}

// union returns the entries of all lists in their order, each once.
func union(lists ...[]string) (all []string) {
	for _, entry := range slices.Concat(lists...) {
		if !slices.Contains(all, entry) {
			all = append(all, entry)
		}
	}
	return all
}
