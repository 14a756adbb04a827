package fsm

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ConnectionSettings returns the settings of enforce_node_connection for the link of two groups, or nil
// if there are none. The caller must not change them.
//
// Each key is resolved separately. A group's value overrides the fleet's. If both groups set a key, the
// more tolerant value wins, since the network between them is as slow as its slower end.
func (t *tables) ConnectionSettings(group, peer string) *slimcppb.EnforcedConnection {
	fleet := t.fleet.GetEnforcedConnection()
	if len(t.fleet.GetGroupConnections()) == 0 || !t.hasSiblingSchema() {
		return fleet
	}
	fleet = cmp.Or(fleet, &slimcppb.EnforcedConnection{})
	a, b := t.groupConnection(min(group, peer)), t.groupConnection(max(group, peer))
	pings := fleet
	if maxLinkSilenceMs(a) >= 0 || maxLinkSilenceMs(b) >= 0 {
		if pings = a; maxLinkSilenceMs(b) > maxLinkSilenceMs(a) {
			pings = b
		}
	}
	return &slimcppb.EnforcedConnection{
		TimeoutMs:   cmp.Or(maxOptional(a.TimeoutMs, b.TimeoutMs), fleet.TimeoutMs),
		BackoffMs:   cmp.Or(maxOptional(a.BackoffMs, b.BackoffMs), fleet.BackoffMs),
		Keepalive:   pings.GetKeepalive(),
		NoKeepalive: pings.GetNoKeepalive(),
		NoTestDials: fleet.GetNoTestDials() || a.GetNoTestDials() || b.GetNoTestDials(),
	}
}

// groupConnection returns a group's own settings, and never nil.
func (t *tables) groupConnection(group string) *slimcppb.EnforcedConnection {
	groups := t.fleet.GetGroupConnections()
	at, found := slices.BinarySearchFunc(groups, group, func(own *slimcppb.GroupConnection, group string) int {
		return strings.Compare(own.GetGroup(), group)
	})
	if !found || groups[at].GetSettings() == nil {
		return &slimcppb.EnforcedConnection{}
	}
	return groups[at].GetSettings()
}

// maxLinkSilenceMs returns for how many milliseconds the settings let a link be silent before it is
// closed. It is infinite without a keepalive, and -1 if the settings do not specify it.
func maxLinkSilenceMs(settings *slimcppb.EnforcedConnection) float64 {
	switch keepalive := settings.GetKeepalive(); {
	case keepalive != nil:
		return float64(keepalive.GetHttp2KeepaliveMs()) + float64(keepalive.GetTimeoutMs())
	case settings.GetNoKeepalive():
		return math.Inf(1)
	}
	return -1
}

func maxOptional(a, b *uint32) *uint32 {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}

// groupConnectionProblems validates the connection settings of single groups, and returns one line for
// each problem.
func groupConnectionProblems(groups []*slimcppb.GroupConnection) (problems []string) {
	for i, own := range groups {
		err := CheckGroup(own.GetGroup())
		switch {
		case err != nil:
			problems = append(problems, fmt.Sprintf("enforce_node_connection.groups: %v", err))
		case i > 0 && groups[i-1].GetGroup() >= own.GetGroup():
			problems = append(problems, fmt.Sprintf("enforce_node_connection.groups: group %s is there twice, or out of order", own.GetGroup()))
		case proto.Size(own.GetSettings()) == 0:
			problems = append(problems, fmt.Sprintf("enforce_node_connection.groups: group %s has no settings", own.GetGroup()))
		}
	}
	return problems
}
