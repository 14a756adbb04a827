package diagnose

import (
	"fmt"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// LinkObstacles explains why two groups have no link. It caches its lookups, and is not safe for concurrent use.
type LinkObstacles struct {
	view               *fsm.View
	dialAbilityByGroup map[string]dialAbility
	// groupByLowerCase maps the lower-case name of each group with a node to its real name. wantedLinksByGroup has
	// the number of links that each group should have. Both are built on first use.
	groupByLowerCase   map[string]string
	wantedLinksByGroup map[string]int
}

// dialAbility records whether a group's nodes are able to dial or accept a new link.
type dialAbility struct {
	connected bool // the group has a connected node
	answering bool // some connected node is not silent (protocol C9)
	dialable  bool // a node that answers has an external endpoint
}

// NewLinkObstacles returns a LinkObstacles that reads the given view of the state.
func NewLinkObstacles(view *fsm.View) *LinkObstacles {
	return &LinkObstacles{view: view, dialAbilityByGroup: map[string]dialAbility{}}
}

// Obstacle returns why two groups have no link. The text is empty if nothing prevents the link.
func (p *LinkObstacles) Obstacle(a, b string) (slimcppb.Reason, string) {
	first, second := p.dialAbilityOf(a), p.dialAbilityOf(b)
	switch {
	case !first.connected && !second.connected:
		return slimcppb.Reason_REASON_GROUP_DISCONNECTED, fmt.Sprintf("groups %s and %s have no connected node%s%s", a, b, p.caseHint(a), p.caseHint(b))
	case !first.connected:
		return slimcppb.Reason_REASON_GROUP_DISCONNECTED, fmt.Sprintf("group %s has no connected node%s", a, p.caseHint(a))
	case !second.connected:
		return slimcppb.Reason_REASON_GROUP_DISCONNECTED, fmt.Sprintf("group %s has no connected node%s", b, p.caseHint(b))
	case !first.answering:
		return slimcppb.Reason_REASON_GROUP_SILENT, fmt.Sprintf("no connected node of group %s answers", a)
	case !second.answering:
		return slimcppb.Reason_REASON_GROUP_SILENT, fmt.Sprintf("no connected node of group %s answers", b)
	case !first.dialable && !second.dialable:
		return slimcppb.Reason_REASON_ENDPOINT_MISSING, fmt.Sprintf("neither group %s nor group %s has a connected node with an external endpoint", a, b)
	case !p.canDial(a, b) && !p.canDial(b, a):
		hub, tenant := a, b
		if first.dialable {
			hub, tenant = b, a
		}
		return slimcppb.Reason_REASON_ENDPOINT_MISSING, fmt.Sprintf(
			"group %s has no connected node with an external endpoint, and the guard does not let it dial tenant %s", hub, tenant)
	case p.view.LinksFull():
		return slimcppb.Reason_REASON_LIMIT_REACHED, fmt.Sprintf("the fleet has reached limits.links (%d)", p.view.Max(fsm.LimitLinks))
	}
	return slimcppb.Reason_REASON_LINK_PENDING, ""
}

// GroupDifferingByCase returns, for a group without a node, a group that has a node and whose name differs only by case.
func (p *LinkObstacles) GroupDifferingByCase(group string) (string, bool) {
	if _, known := p.view.Group(group); known {
		return "", false
	}
	if p.groupByLowerCase == nil {
		p.groupByLowerCase = map[string]string{}
		for record := range p.view.Groups() {
			p.groupByLowerCase[strings.ToLower(record.Name)] = record.Name
		}
	}
	other, found := p.groupByLowerCase[strings.ToLower(group)]
	return other, found && other != ""
}

// caseHint returns the text to append about a group without a node, if GroupDifferingByCase finds a similar group,
// and otherwise "".
func (p *LinkObstacles) caseHint(group string) string {
	if other, found := p.GroupDifferingByCase(group); found {
		return fmt.Sprintf(" (group %s has: the names differ only by case)", other)
	}
	return ""
}

// CanBeDialled reports whether a node of a group answers and has an external endpoint.
func (p *LinkObstacles) CanBeDialled(group string) bool { return p.dialAbilityOf(group).dialable }

func (p *LinkObstacles) canDial(from, to string) bool {
	return p.CanBeDialled(to) && p.view.MayDial(from, to)
}

func (p *LinkObstacles) dialAbilityOf(group string) dialAbility {
	if known, ok := p.dialAbilityByGroup[group]; ok {
		return known
	}
	var found dialAbility
	for id := range p.view.ConnectedMembers(group) {
		node, ok := p.view.Node(id)
		if !ok {
			continue
		}
		_, external := node.ExternalDetail()
		found.connected = true
		found.answering = found.answering || !node.Silent
		found.dialable = found.dialable || external && !node.Silent
	}
	p.dialAbilityByGroup[group] = found
	return found
}

func (p *LinkObstacles) wantedLinkCount(group string) int {
	if p.wantedLinksByGroup == nil {
		p.wantedLinksByGroup = map[string]int{}
		for a, b := range p.view.WantedPairs() {
			p.wantedLinksByGroup[a]++
			p.wantedLinksByGroup[b]++
		}
	}
	return p.wantedLinksByGroup[group]
}
