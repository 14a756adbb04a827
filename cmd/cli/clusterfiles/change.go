package clusterfiles

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// inventoryChange records what a request has changed in the inventory.
type inventoryChange struct {
	// added are the replicas on a host that had no replica. newlyNamed is the subset of added whose
	// names are new too, which excludes replicas that only moved to another host.
	added, newlyNamed []Replica
	// retired are the replicas that the request has removed, unless a replica on another host has taken
	// over the name.
	retired []Replica
	// removedOperators are the operators who must lose their access.
	removedOperators []string
	removedAddresses []string
	// unknownNames are the names in the request's Remove that the inventory does not have.
	unknownNames []string
	// newNonAdmins are the users who have just got the role reader or operator.
	newNonAdmins []string
	warnings     []string
}

// apply changes the inventory according to a request. It removes before it adds, so that a replica can
// keep its name on another host.
func (v *inventory) apply(request Request, own handwrittenRoles) (inventoryChange, error) {
	var c inventoryChange
	before := inventory{Replicas: slices.Clone(v.Replicas), Addresses: slices.Clone(v.Addresses)}
	for _, name := range request.Remove {
		v.remove(name, &c)
	}
	if err := refuseOtherClusterHosts(before.Replicas, v.Replicas, request.Hosts); err != nil {
		return c, err
	}
	if err := v.refuseOperatorsAsHosts(before.hosts(), request); err != nil {
		return c, err
	}
	if err := refuseHubsAsHosts(before.hosts(), request); err != nil {
		return c, err
	}
	if err := v.addReplicas(request.Hosts); err != nil {
		return c, err
	}
	for _, replica := range v.Replicas {
		if !slices.Contains(before.hosts(), replica.Host) {
			c.added = append(c.added, replica)
		}
		if !before.hasReplica(replica.Name) {
			c.newlyNamed = append(c.newlyNamed, replica)
		}
	}
	for _, replica := range before.Replicas {
		if !v.hasReplica(replica.Name) {
			c.retired = append(c.retired, replica)
		}
	}
	first := len(before.Replicas) == 0
	if !first && len(c.retired) == len(before.Replicas) {
		return c, errors.New("the new replicas would form a second cluster: add them first, and remove the others when they have joined. " +
			"If the old machines are lost, do both runs before you start a replica")
	}
	if count := len(v.Replicas); count%2 == 0 {
		c.warnings = append(c.warnings, fmt.Sprintf("%d replicas survive no more failures than %d", count, count-1))
	}
	v.Addresses = union(v.Addresses, request.Addresses)
	c.removedAddresses = without(before.Addresses, v.Addresses)

	if first && len(request.Admins) == 0 {
		request.Admins = []string{firstOperator}
	}
	request.Operators = slices.DeleteFunc(slices.Clone(request.Operators), func(name string) bool {
		isAdmin := slices.Contains(v.Operators, name) && (v.Roles == nil || v.Roles[name] == roleAdmin)
		if isAdmin {
			c.warnings = append(c.warnings, fmt.Sprintf("%s is an administrator, and stays one: to lower the role, use %s first",
				name, shell.Command("--reader %s", name)))
		}
		return isAdmin
	})
	for _, name := range request.Users() {
		if !slices.Contains(v.Operators, name) && v.everHadFolder(name) && !request.Force {
			return c, fmt.Errorf("%s was removed before, and the old certificate of that name would work again: "+
				"choose another name, or add --force to give that same person access again", name)
		}
		c.removedOperators = slices.DeleteFunc(c.removedOperators, func(removed string) bool { return removed == name })
	}
	v.Operators = union(v.Operators, request.Users())
	if len(v.Operators) == 0 {
		return c, errors.New("no operator would be left: add another one first")
	}
	v.assignRoles(request, own, &c)
	return c, nil
}

func (v *inventory) remove(name string, c *inventoryChange) {
	host, _ := parseHost(name) // The error is ignored, since name may be an operator's.
	found := false
	named := func(entry string) bool {
		matches := entry == name || entry == host
		found = found || matches
		return matches
	}
	v.Replicas = slices.DeleteFunc(v.Replicas, func(r Replica) bool { return named(r.Name) || named(r.Host) })
	v.Addresses = slices.DeleteFunc(v.Addresses, named)
	for _, operator := range union([]string{name, strings.ToLower(name), host}) {
		// Version 0.4.0 dropped an operator from the list without revoking the access. So a former
		// operator can be removed again.
		if slices.Contains(v.Operators, operator) || !found && v.everHadFolder(operator) {
			found = true
			v.Operators = slices.DeleteFunc(v.Operators, func(other string) bool { return other == operator })
			c.removedOperators = union(c.removedOperators, []string{operator})
		}
	}
	if !found && !slices.ContainsFunc([]string{name, host, replicaName(host, []string{host})}, v.isRetiredReplica) {
		c.unknownNames = append(c.unknownNames, name)
	}
}

func (v *inventory) addReplicas(hosts []string) error {
	all := slices.Concat(v.hosts(), hosts)
	for _, host := range hosts {
		if slices.Contains(v.hosts(), host) {
			continue
		}
		name := replicaName(host, all)
		if v.hasReplica(name) || !validReplicaName.MatchString(name) {
			return fmt.Errorf("host %s: another replica's name begins the same: give another name or its address", host)
		}
		v.Replicas = append(v.Replicas, Replica{Name: name, Host: host})
	}
	if len(v.Replicas) == 0 {
		return ErrNoReplicas
	}
	return nil
}

// refuseOperatorsAsHosts refuses a new host that was meant as the second value of a flag. "--remove bob alice" would
// add a replica called alice, and leave her an administrator.
func (v *inventory) refuseOperatorsAsHosts(present []string, request Request) error {
	othersAre := slices.ContainsFunc(slices.Concat(present, request.Hosts), looksLikeHost)
	for _, host := range request.Hosts {
		followsReader := len(request.Readers)+len(request.Operators) > 0 && othersAre && !looksLikeHost(host)
		if !slices.Contains(present, host) && (v.everHadFolder(host) || followsReader) {
			return fmt.Errorf("host %s looks like the name of an operator: put commas between the names of a flag, as in --remove alice,bob; "+
				"give a machine of that name with its domain", host)
		}
	}
	return nil
}

// looksLikeHost reports whether a name has a dot, a colon or a digit. If other hosts do, an argument
// without them was probably meant as a further value of a flag.
func looksLikeHost(host string) bool { return strings.ContainsAny(host, ".:0123456789") }

// refuseOtherClusterHosts refuses new hosts that repeat the first labels of all existing hosts. After
// cp-1.staging and cp-2.staging, the hosts cp-1.prod and cp-2.prod are meant for another cluster.
// Adding them would join the production machines to staging. A list that only corrects a typing error
// in the domain looks the same.
func refuseOtherClusterHosts(before, staying []Replica, hosts []string) error {
	unmatched := map[string]int{}
	for _, host := range hosts {
		unmatched[firstLabel(host)]++
	}
	for _, replica := range before {
		label := firstLabel(replica.Host)
		if unmatched[label] == 0 {
			return nil
		}
		unmatched[label]--
	}
	var left []string
	for _, replica := range staying {
		if !slices.Contains(hosts, replica.Host) {
			left = append(left, replica.Host)
		}
	}
	if len(before) < 2 || len(left) == 0 {
		return nil
	}
	list := strings.Join(left, ",")
	return fmt.Errorf("this directory has a cluster with %s, and the hosts repeat its names: for another cluster use another --dir; "+
		"to replace hosts add %s; to keep them and grow, list them too", list, shell.Command("--remove %s", list))
}

// firstLabel returns the first label of a DNS name, or an IP address unchanged.
func firstLabel(host string) string {
	if net.ParseIP(host) != nil {
		return host
	}
	label, _, _ := strings.Cut(host, ".")
	return label
}
