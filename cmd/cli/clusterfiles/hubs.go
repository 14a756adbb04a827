package clusterfiles

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// defaultHub is the hub of a directory whose first run named no hubs.
const defaultHub = "hub"

// validHubName is narrower than the rule for groups, since the printed commands also name a file after each hub.
var validHubName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

func checkHubs(names []string) error {
	for i, name := range names {
		if !validHubName.MatchString(name) {
			return fmt.Errorf("hub %.80q: accepted is the name of a group, such as hub-a: 1 to 63 letters, digits and . _ -, "+
				"a letter or digit first; put commas without spaces between the names", name)
		}
		if slices.ContainsFunc(names[:i], func(other string) bool { return strings.EqualFold(other, name) }) {
			return fmt.Errorf("hub %s is given twice: each hub is a group of its own", name)
		}
	}
	return nil
}

// refuseHubsAsHosts refuses a new host that was meant as a further hub. "--hubs hub-a hub-b" would
// write a topology with one hub, and add a replica called hub-b.
func refuseHubsAsHosts(present []string, request Request) error {
	if len(request.Hubs) != 1 {
		return nil
	}
	hub := strings.ToLower(request.Hubs[0])
	for _, host := range without(request.Hosts, present) {
		others := without(slices.Concat(present, request.Hosts), []string{host})
		likeTheHub := differInLastChar(host, hub) && !slices.ContainsFunc(others, func(other string) bool { return differInLastChar(host, other) })
		if likeTheHub || !looksLikeHost(host) && slices.ContainsFunc(others, looksLikeHost) {
			return fmt.Errorf("host %s looks like the name of a hub: put commas between the hubs, as in %s; "+
				"give a machine of that name with its domain", host, shell.Command("--hubs %s,%s", request.Hubs[0], host))
		}
	}
	return nil
}

// differInLastChar reports whether two names differ only in their last character, as hub-1 and hub-2 do.
func differInLastChar(a, b string) bool { return a != b && a[:len(a)-1] == b[:len(b)-1] }

// updateTopology writes the topology for the given hubs, unless the user has edited the file. If no
// hubs are given, it only creates a missing file, with defaultHub.
func (d *directory) updateTopology(ctx context.Context, hubs []string) error {
	standard, err := topologyOf([]string{defaultHub})
	if err != nil {
		return err
	}
	if len(hubs) == 0 {
		if !d.has(TopologyFile) {
			d.pendingSources, d.newHubs = append(d.pendingSources, standard), []string{defaultHub}
		}
		return nil
	}
	// Add the digest of the default topology, so that such a file is not taken for the user's edit. A
	// run without --hubs records no digest for it, and neither did earlier versions.
	d.inventory.Digests[TopologyFile] = union(d.inventory.Digests[TopologyFile], []string{digest(standard.content)})
	present, edited, err := d.readAndDetectEdit(ctx, TopologyFile)
	if err != nil {
		return err
	}
	before := hubsOf(present.content)
	added, dropped := without(hubs, before), without(before, hubs)
	if len(added)+len(dropped) == 0 {
		return nil
	}
	wanted, err := topologyOf(hubs)
	if err != nil {
		return err
	}
	if edited {
		d.warnf("%s was edited, so it stays and --hubs has no effect: take the links from %[1]s.new", d.path(TopologyFile))
		return d.writeNewBeside(ctx, wanted)
	}
	if len(dropped) > 0 {
		d.warnf("%s no longer has %s as a hub: in a fleet that runs, apply it only when another hub has its links, or messages stop. "+
			"Until then name the old and the new hubs together", TopologyFile, strings.Join(dropped, ", "))
	}
	d.replace(present, wanted.content)
	d.newHubs = added
	return nil
}

func topologyOf(hubs []string) (file, error) {
	// YAML needs quotes around a name such as "null" or "1".
	var scalars []string
	for _, hub := range hubs {
		scalar, err := yaml.Marshal(hub)
		if err != nil {
			return file{}, err
		}
		scalars = append(scalars, string(bytes.TrimSpace(scalar)))
	}
	content, err := render(TopologyFile, map[string]any{"Hubs": hubs, "Scalars": scalars})
	return file{TopologyFile, content}, err
}

// hubsOf returns the groups that a topology file links with every other group, and nil for a malformed file.
func hubsOf(content []byte) (hubs []string) {
	root, err := parseTree(content)
	if err != nil {
		return nil
	}
	isEveryGroup := func(neighbour *yaml.Node) bool { return neighbour.Value == "*" }
	for _, link := range listItems(lookUp(root, "topology", "links")) {
		if group := textAt(link, "group"); group != "" && slices.ContainsFunc(listItems(lookUp(link, "neighbors")), isEveryGroup) {
			hubs = append(hubs, group)
		}
	}
	return hubs
}

// warnOfWeakHubs warns if the loss of one machine could still stop the messages between sites: there is
// only one hub, or a hub is named like a replica.
func (d *directory) warnOfWeakHubs(hubs []string) {
	if len(hubs) == 1 {
		d.warnf("with one hub, all messages between sites stop while its machine is down: --hubs takes several names, with commas")
	}
	for _, replica := range d.inventory.Replicas {
		for _, hub := range hubs {
			if strings.EqualFold(hub, replica.Name) || strings.EqualFold(hub, replica.Host) {
				d.warnf("hub %s is named like a replica: give each hub a machine of its own, since only a cluster with a leader can bypass a lost hub", hub)
			}
		}
	}
}

// without returns the entries of list that are not in others.
func without(list, others []string) []string {
	unwanted := map[string]bool{}
	for _, other := range others {
		unwanted[other] = true
	}
	return slices.DeleteFunc(slices.Clone(list), func(entry string) bool { return unwanted[entry] })
}
