package neighbours

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
)

// maxHosts bounds the host names of one group in its neighbours' lists.
const maxHosts = 256

// listSnapshot has the lists of neighbours for one view at one time. It builds each list on first use.
type listSnapshot struct {
	view      *fsm.View
	createdAt time.Time

	// groups has the sorted names of the groups with a secret or a node. graph is the topology over them.
	groups        []string
	graph         *topology.Graph
	keysByGroup   map[string]groupKeys
	evictedGroups []string
	// segments has the groups of each segment of the graph. It is nil until guardTerms needs it.
	segments []*slimcppb.GroupList

	entryByGroup map[string]*slimcppb.Neighbour
	lists        map[Audience]*slimcppb.NeighbourList
}

// groupKeys has the public link keys that are derived from a group's stored secret.
type groupKeys struct {
	secret fsm.Secret
	// current and old are the keys from the group's current and previous secret. A key is nil if this
	// replica cannot decrypt its secret.
	current, old []byte
	// fingerprint is that of the current secret, or empty if this replica cannot decrypt it.
	fingerprint string
}

// next returns the snapshot for a newer view or time. It reuses the keys and the graph, which are
// costly, if they have not changed.
func (e *listSnapshot) next(view *fsm.View, ring keyring.Keyring, now time.Time) *listSnapshot {
	next := &listSnapshot{
		view: view, createdAt: now, graph: e.graph, segments: e.segments, keysByGroup: make(map[string]groupKeys, len(e.keysByGroup)),
		entryByGroup: map[string]*slimcppb.Neighbour{}, lists: map[Audience]*slimcppb.NeighbourList{},
	}
	for secret, ofFile := range view.Secrets() {
		if ofFile && view.HasAPISecret(secret.Group) {
			continue
		}
		keys, known := e.keysByGroup[secret.Group]
		if !known || !bytes.Equal(keys.secret.Value, secret.Value) || keys.secret.Old != secret.Old {
			keys = deriveKeys(secret, ring)
		}
		next.keysByGroup[secret.Group] = keys
	}
	next.groups = slices.Collect(maps.Keys(next.keysByGroup))
	for group := range view.Groups() {
		if _, listed := next.keysByGroup[group.Name]; !listed && group.Name != "" {
			next.groups = append(next.groups, group.Name)
		}
	}
	slices.Sort(next.groups)
	if e.view == nil || !slices.Equal(e.groups, next.groups) || !sameTopology(e.view, view) {
		next.graph, next.segments = view.GraphOver(next.groups), nil
	}
	for eviction := range view.Evictions() {
		if eviction.Node == "" {
			next.evictedGroups = append(next.evictedGroups, eviction.Group)
		}
	}
	return next
}

func deriveKeys(secret fsm.Secret, ring keyring.Keyring) groupKeys {
	keys := groupKeys{secret: secret, fingerprint: ring.Fingerprint(secret.Proto())}
	public := func(stored *slimcppb.GroupSecret) []byte {
		if value, err := ring.Decrypt(stored); err == nil {
			if key, err := linkkey.Derive(secret.Group, value); err == nil {
				return key.Public()
			}
		}
		return nil
	}
	keys.current = public(secret.Proto())
	if secret.Old != nil {
		keys.old = public(secret.Old)
	}
	return keys
}

// sameTopology reports whether two views have the same topology. It compares the fleet configuration
// and the rendered segments by pointer, since views share what has not changed, and the segments that
// the API manages by value.
func sameTopology(a, b *fsm.View) bool {
	if a.Fleet() != b.Fleet() || a.Rendered() != b.Rendered() {
		return false
	}
	return a.ConfigManaged() || reflect.DeepEqual(a.Segments(), b.Segments())
}

func (e *listSnapshot) list(audience Audience) *slimcppb.NeighbourList {
	if list, ok := e.lists[audience]; ok {
		return list
	}
	list := &slimcppb.NeighbourList{OwnKeys: e.entry(audience.Group).GetKeys(), ClusterId: e.view.ClusterID()}
	if audience.AcceptsLinks {
		// List all evicted groups, not only neighbours, since a group that has left the topology may
		// still have a connection.
		list.Evicted = e.evictedGroups
		list.Guard = e.guardTerms(audience.Group)
	}
	for _, group := range e.graph.Neighbors(audience.Group) {
		if _, hasSecret := e.keysByGroup[group]; !hasSecret || e.view.Evicted(group, "") {
			continue
		}
		if entry := e.entry(group); audience.AcceptsLinks || len(entry.GetHosts()) > 0 {
			list.Neighbours = append(list.Neighbours, entry)
		}
		if id := e.provenLink(group, audience); id != "" {
			list.ProvenLinks = append(list.ProvenLinks, id)
		}
	}
	e.lists[audience] = list
	return list
}

// provenLink returns the id of the link that a group has dialled to the audience, if the dialling node
// has registered with the group's current secret, and else "".
func (e *listSnapshot) provenLink(group string, audience Audience) string {
	link, exists := e.view.LinkBetween(group, audience.Group)
	if !audience.AcceptsLinks || !exists || link.SourceGroup != group {
		return ""
	}
	current := e.keysByGroup[group].fingerprint
	if source, known := e.view.Node(link.SourceNode); !known || current == "" || fsm.SecretFingerprint(source.Credential()) != current {
		return ""
	}
	return link.ID
}

func (e *listSnapshot) entry(group string) *slimcppb.Neighbour {
	if entry, ok := e.entryByGroup[group]; ok {
		return entry
	}
	keys := e.keysByGroup[group]
	valid := [][]byte{keys.current}
	if keyring.HasValidOld(keys.secret.Proto(), e.createdAt) {
		valid = append(valid, keys.old)
	}
	entry := &slimcppb.Neighbour{Group: group, Hosts: e.hosts(group), Evictions: e.view.EvictionCount(group)}
	entry.Keys = slices.DeleteFunc(valid, func(key []byte) bool { return key == nil })
	entry.KeysIncomplete = len(entry.GetKeys()) < len(valid)
	e.entryByGroup[group] = entry
	return entry
}

// hosts returns the hosts at which the group's sidecars accept links, in order.
func (e *listSnapshot) hosts(group string) (hosts []string) {
	if record, ok := e.view.Group(group); !ok || record.Dialable == 0 {
		return nil
	}
	for id := range e.view.Members(group) {
		node, _ := e.view.Node(id)
		if detail, _ := node.ExternalDetail(); detail.MTLS && node.State == fsm.NodePresent {
			if host, ok := linkkey.CertificateHost(detail.ExternalEndpoint); ok {
				hosts = append(hosts, host)
			}
		}
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	return hosts[:min(len(hosts), maxHosts)]
}

// sameList reports whether two lists are equal. It runs for every sidecar at every rebuild, where
// proto.Equal would be too slow.
func sameList(a, b *slimcppb.NeighbourList) bool {
	if a == b || b == nil {
		return a == b
	}
	return slices.EqualFunc(a.GetOwnKeys(), b.GetOwnKeys(), bytes.Equal) &&
		slices.Equal(a.GetProvenLinks(), b.GetProvenLinks()) &&
		slices.Equal(a.GetEvicted(), b.GetEvicted()) && sameTerms(a.GetGuard(), b.GetGuard()) &&
		slices.EqualFunc(a.GetNeighbours(), b.GetNeighbours(), sameNeighbour)
}

func sameNeighbour(a, b *slimcppb.Neighbour) bool {
	sameKeys := a.GetKeysIncomplete() == b.GetKeysIncomplete() && slices.EqualFunc(a.GetKeys(), b.GetKeys(), bytes.Equal)
	sameGroup := a.GetGroup() == b.GetGroup() && a.GetEvictions() == b.GetEvictions()
	return sameGroup && sameKeys && slices.Equal(a.GetHosts(), b.GetHosts())
}
