package northbound

import (
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// sayRule names the rule that counts for a name, and each announcer that it refuses.
func (e *explainer) sayRule(wanted namePattern) {
	rule, ok := e.view.RuleOf(wanted.name)
	if !ok {
		if len(e.view.Fleet().GetNames().GetRules()) > 0 {
			e.say("no rule matches %v: every group may announce it", wanted)
		}
		return
	}
	groups := func(list []string) string {
		switch {
		case len(list) == 0:
			return "no group"
		case list[0] == "*":
			return "every group"
		}
		return groupsText(list)
	}
	text := fmt.Sprintf("rule %s: %s may announce it, and it is exported to %s", rule.Match, groups(rule.Announce), groups(rule.Export))
	if rule.Nearest {
		text += "; a group uses the nearest instances"
	}
	if !rule.Enforced {
		text += "; the rules are only reported, and change no route"
	}
	e.say("%s", text)
	var refused []string
	for record := range e.view.Instances(wanted.name) {
		for _, announcer := range record.Announcers {
			if refusal, ok := e.view.RefusalOf(record.Name, announcer); ok && wanted.matches(record.Name) {
				refused = append(refused, refusal.String())
			}
		}
	}
	e.lines = append(e.lines, bounded(refused, maxConvergenceLines)...)
}

func groupsText(groups []string) string {
	if len(groups) == 1 {
		return "group " + groups[0]
	}
	return "groups " + some(groups)
}

// withheld says why a group has no route to a name, if it has none and does not announce it.
func (e *explainer) withheld(record *fsm.NameRecord, group string) slimcppb.Reason {
	rule, ruled := e.view.RuleOf(record.Name)
	ruled = ruled && rule.Enforced
	class := e.view.ClassOf(record)
	groups := class.Groups()
	lacks := fmt.Sprintf("group %s has no route to %v in %s", group, record.Name, groupsText(groups))
	connected := len(e.view.Forest(groups).Hops(group)) > 0
	switch lost := e.lostRoute(record, group); {
	case slices.Contains(groups, group) || len(e.view.Paths(class).Hops(group)) > 0:
		return slimcppb.Reason_REASON_UNSPECIFIED
	case len(groups) == 0 && len(record.Groups()) > 0:
		return slimcppb.Reason_REASON_NAME_REFUSED
	case ruled && !exports(rule.Export, group):
		e.say("group %s has no route to %v: rule %s does not export it there", group, record.Name, rule.Match)
		return slimcppb.Reason_REASON_NAME_NOT_EXPORTED
	case connected && e.cutOff(group, groups):
		e.say("%s: the way leads over a link that cannot be used", lacks)
	case lost != "":
		e.say("%s", lost)
	case connected && ruled && rule.Nearest:
		e.say("%s: another instance is nearer", lacks)
		return slimcppb.Reason_REASON_NAME_NOT_EXPORTED
	default:
		e.explainName(record, group)
	}
	return slimcppb.Reason_REASON_NO_PATH
}

func exports(list []string, group string) bool {
	return slices.Contains(list, "*") || slices.Contains(list, group)
}

// explainNoRoute says why a group has no route to a name in a goal that its segments reach. It
// reports whether that is harmless: a channel does not work if its messages go only one way.
func (e *explainer) explainNoRoute(record *fsm.NameRecord, group, goal string) bool {
	rule, ok := e.view.RuleOf(record.Name)
	if !ok || !rule.Enforced || exports(rule.Export, group) {
		e.say("group %s has no route to %v in group %s: a rule keeps it away, or messages would circle", group, record.Name, goal)
		return true
	}
	e.say("group %s has no route to %v in group %s: rule %s does not export it there", group, record.Name, goal, rule.Match)
	if !exports(rule.Export, goal) || !slices.Contains(e.view.ClassOf(record).Groups(), group) {
		return true
	}
	e.sayFailure(slimcppb.Reason_REASON_NAME_NOT_EXPORTED, "group %s still gets the messages of group %s, because the rule lets it announce the name", group, goal)
	return false
}

// serviceWalk follows the first message of a session, which names no instance: a node passes it
// over any route of the service, except back, and delivers it only if there is none (protocol N10).
type serviceWalk struct {
	onwards map[string][]string          // by group, each peer once
	hosts   map[string][]*fsm.NameRecord // by announcing group
	takers  map[string]bool              // the announcing groups, also those that a rule refuses
	longest map[[2]string][]string       // by the link that a message has come over
	circles bool                         // a message can come over a link twice, as it may before schema 5
	classes []*fsm.NameRecord            // one name of each class
	root    string                       // of the tree that the instances share, if they do
	// nodes counts the nodes on a way that is given in two parts.
	nodes func(before, way []string) int
}

// follow returns the longest way on from a group.
func (w *serviceWalk) follow(previous, group string) []string {
	step := [2]string{previous, group}
	if known, ok := w.longest[step]; ok {
		w.circles = w.circles || known == nil
		return known
	}
	w.longest[step] = nil // until the ways on from here are known
	var rest []string
	most, before := 0, slices.DeleteFunc([]string{previous, group}, func(g string) bool { return g == "" })
	for _, peer := range w.onwards[group] {
		if peer == previous {
			continue
		}
		way := w.follow(group, peer)
		if count := w.nodes(before, way); rest == nil || count > most {
			rest, most = way, count
		}
	}
	w.longest[step] = append([]string{group}, rest...)
	return w.longest[step]
}

// rough returns a new walk that counts groups. That needs no look at a link.
func (w *serviceWalk) rough() *serviceWalk {
	return &serviceWalk{onwards: w.onwards, longest: map[[2]string][]string{}, nodes: func(_, way []string) int { return len(way) }}
}

// mostGroups returns how many groups a first message passes at most.
func (w *serviceWalk) mostGroups() (most int) {
	rough := w.rough()
	for group := range w.onwards {
		most = max(most, len(rough.follow("", group)))
	}
	return most
}

// walkService gathers the routes of all instances of a service.
func (e *explainer) walkService(name fsm.Name) *serviceWalk {
	w := &serviceWalk{
		onwards: map[string][]string{}, hosts: map[string][]*fsm.NameRecord{}, takers: map[string]bool{}, longest: map[[2]string][]string{},
	}
	w.nodes = func(before, way []string) int {
		way = slices.Concat(before, way)
		count, _, _ := e.nodesOn(way, w.hosts[way[len(way)-1]])
		return count
	}
	classes, steps := map[fsm.Class]bool{}, map[[2]string]bool{}
	for record := range e.view.Instances(name) {
		class := e.view.ClassOf(record)
		for _, host := range class.Groups() {
			w.hosts[host] = append(w.hosts[host], record)
		}
		for _, group := range record.Groups() {
			w.takers[group] = true
		}
		if classes[class] {
			continue
		}
		classes[class], w.classes, w.root = true, append(w.classes, record), e.view.SharedRoot(class)
		paths := e.view.Paths(class)
		for from := range e.view.Groups() {
			for _, hop := range paths.Hops(from.Name) {
				if step := [2]string{from.Name, hop.Peer}; !steps[step] {
					steps[step], w.onwards[from.Name] = true, append(w.onwards[from.Name], hop.Peer)
				}
			}
		}
	}
	// A node has no route over a link that is down. That costs no session if the group has a way on
	// over which no message comes.
	for from, peers := range w.onwards {
		down := func(peer string) bool {
			link, ok := e.view.LinkBetween(from, peer)
			return e.view.Blocked(from, peer) && (!ok || link.Status != fsm.LinkApplied)
		}
		if slices.ContainsFunc(peers, func(peer string) bool { return !down(peer) && !steps[[2]string{peer, from}] }) {
			w.onwards[from] = slices.DeleteFunc(peers, down)
		}
	}
	return w
}

// explainService says which groups serve the sessions that a group opens, if a rule or several
// instances make that a question. It reports whether the sessions' first messages arrive.
func (e *explainer) explainService(wanted namePattern, group string) bool {
	w := e.walkService(wanted.name)
	if _, ruled := e.view.RuleOf(wanted.name); !ruled && len(w.classes) < 2 {
		return e.sayRisk(slimcppb.Reason_REASON_NODE_DISCONNECTED, e.unheardInstance(w, group))
	}
	if w.root != "" {
		e.say("the instances of %v share one tree, from group %s: with a tree each, messages would circle", wanted, w.root)
	}
	way := w.follow("", group)
	if w.circles {
		e.sayFailure(slimcppb.Reason_REASON_NO_PATH, `first messages of sessions from group %s can go round in a circle between the instances: they share one tree after "slim-cp cluster finalize-upgrade"`, group)
		return false
	}
	if servers := w.servers(group); len(servers) > 0 {
		e.say("sessions from group %s are served by %s", group, groupsText(servers))
	}
	if text := e.deadEnd(w, wanted.name, group); text != "" {
		e.sayFailure(slimcppb.Reason_REASON_NO_PATH, "%s", text)
		return false
	}
	if text := e.longSession(w, way); text != "" {
		e.sayFailure(slimcppb.Reason_REASON_PATH_TOO_LONG, "%s", text)
		return false
	}
	return e.sayRisk(slimcppb.Reason_REASON_NODE_DISCONNECTED, e.unheardInstance(w, group))
}

// unheardInstance says that a group's sessions come to a node without a stream; empty if they do not.
// If its instance has ended, nobody learns of that, and the others get none of these sessions.
// An only instance counts if its node is held, which can last for a day.
func (e *explainer) unheardInstance(w *serviceWalk, group string) string {
	for _, server := range w.servers(group) {
		for _, record := range w.hosts[server] {
			for _, announcer := range record.Announcers {
				if node, ok := e.view.Node(announcer.NodeID); ok && node.Group == server && !node.Connected() && (len(w.classes) > 1 || node.Held()) {
					return fmt.Sprintf("node %s is not connected, so nothing shows whether its instance still runs: if not, the sessions that come there are lost", node.ID)
				}
			}
		}
	}
	return ""
}

// ruleWarnings names the announcements that the rules refuse, and says if a node can evade them.
func (e *explainer) ruleWarnings() []string {
	var lines []string
	for refusal := range e.view.Refusals() {
		lines = append(lines, e.warning(slimcppb.Reason_REASON_NAME_REFUSED, refusal.String(), refusal.Announcer.Group))
	}
	return append(bounded(lines, maxNamed), e.warnings(slimcppb.Reason_REASON_RULES_UNPROTECTED,
		append(unprotectedRules(e.view.Fleet()), fleetdoc.MissedRules(e.view, e.view.Fleet().GetNames())...))...)
}

// unprotectedRules has a line if there are rules for names, and nodes need not prove their group.
func unprotectedRules(config *slimcppb.FleetConfig) []string {
	if auth := config.GetRegistrationAuth(); len(config.GetNames().GetRules()) == 0 || auth != "" && auth != fsm.NoAuth {
		return nil
	}
	return []string{"there are rules for names but no topology.registration_auth: a node names its own group, so it can pass for the owner"}
}
