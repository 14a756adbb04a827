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

// ConnectionSettings returns what enforce_node_connection says of the link of two groups; nil if it
// says nothing. The caller must not change it.
//
// Each key is decided by itself. A group's value replaces the fleet's. Of two groups' values the more
// patient one counts, since the line between them is as slow as its slower end.
func (t *tables) ConnectionSettings(group, peer string) *slimcppb.EnforcedConnection {
	fleet := t.fleet.GetEnforcedConnection()
	if len(t.fleet.GetGroupConnections()) == 0 || !t.witnesses() {
		return fleet
	}
	fleet = cmp.Or(fleet, &slimcppb.EnforcedConnection{})
	a, b := t.groupConnection(min(group, peer)), t.groupConnection(max(group, peer))
	pings := fleet
	if patience(a) >= 0 || patience(b) >= 0 {
		if pings = a; patience(b) > patience(a) {
			pings = b
		}
	}
	return &slimcppb.EnforcedConnection{
		TimeoutMs:   cmp.Or(longer(a.TimeoutMs, b.TimeoutMs), fleet.TimeoutMs),
		BackoffMs:   cmp.Or(longer(a.BackoffMs, b.BackoffMs), fleet.BackoffMs),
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

// patience is how many milliseconds the settings give a silent link; -1 if they do not say.
func patience(settings *slimcppb.EnforcedConnection) float64 {
	switch keepalive := settings.GetKeepalive(); {
	case keepalive != nil:
		return float64(keepalive.GetHttp2KeepaliveMs()) + float64(keepalive.GetTimeoutMs())
	case settings.GetNoKeepalive():
		return math.Inf(1)
	}
	return -1
}

func longer(a, b *uint32) *uint32 {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}

// groupConnectionProblems says what is wrong with the settings of single groups, a line each.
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
