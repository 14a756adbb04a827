package console

import (
	"slices"
	"strconv"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/rows"
	"github.com/slim-cp/slim-cp/northbound/watch"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The tables of this file list names, their instances, rules and routes.

// matchesService reports whether name belongs to the requested service, or no service is requested.
func (t *table) matchesService(name fsm.Name) bool {
	wanted := t.arguments.Get("name")
	return wanted == "" || strings.HasSuffix(wanted, name.C2) && wanted == fsm.ServiceOf(name)
}

var nameHealths = map[string]health{rows.Announced: good, rows.PartlyRefused: waiting, rows.WouldBeRefused: waiting, rows.Refused: bad}

func (t *table) addNameRows() {
	asked := func(a fsm.Announcer) bool {
		return t.matchesArgument("group", a.Group) && t.matchesArgument("node", a.NodeID)
	}
	for record := range t.view.Names() {
		rule, _ := t.view.RuleOf(record.Name)
		if !t.matchesArgument("rule", rule.Match) || !slices.ContainsFunc(record.Announcers, asked) {
			continue
		}
		state, detail := rows.NameState(t.view, record)
		nodes, text := watch.Announcers(record)
		finish := func(r row) { r["nodes"], r["count"] = nodes, len(record.Announcers) }
		if !t.addRow(nameHealths[state], finish, "name", record.Name.String(), "state", state, "nodes", text, "rule", rule.Match, "detail", detail) {
			return
		}
	}
}

// addInstanceRows adds a row for each announcement.
func (t *table) addInstanceRows() {
	for record := range t.view.Names() {
		if !t.matchesService(record.Name) {
			continue
		}
		for _, announcer := range record.Announcers {
			state, detail := rows.Announced, ""
			if refusal, refused := t.view.RefusalOf(record.Name, announcer); refused {
				state, detail = rows.RefusalState(refusal), "It "+refusal.Reason()
			}
			if !t.addRow(nameHealths[state], nil, "node", announcer.NodeID, "group", announcer.Group, "state", state, "instance", record.Name.ID.String(), "detail", detail) {
				return
			}
		}
	}
}

// minInstancesByService returns the min_instances of each service that must run, as text.
func minInstancesByService(view *fsm.View) map[string]string {
	all := map[string]string{}
	for _, required := range view.Fleet().GetRequiredServices() {
		all[required.GetService()] = strconv.FormatUint(uint64(required.GetMinInstances()), 10)
	}
	return all
}

// addRuleRows adds a row for each rule. As in "topology show", min_instances joins the rule that names its service,
// or is a rule of its own.
func (t *table) addRuleRows() {
	minInstances := minInstancesByService(t.view)
	t.addRoutingRuleRows(minInstances)
	for service, least := range minInstances {
		parts := strings.SplitN(service, "/", 3)
		wider, _ := t.view.RuleOf(fsm.Name{C0: parts[0], C1: parts[1], C2: parts[2]})
		if wider.Match == service {
			continue
		}
		h, missing, everyGroup := good, t.diagnosis.missingInstances()[service], groupListOf([]string{"*"})
		if missing > 0 {
			h = waiting
		}
		finish := func(r row) {
			r["onlyCounts"], r["wider"], r["missing"], r["announce"], r["export"] = true, wider.Match, missing, everyGroup, everyGroup
		}
		if !t.addRow(h, finish, "rule", service, "min", least) {
			return
		}
	}
}

func (t *table) addRoutingRuleRows(minInstances map[string]string) {
	config := t.view.Fleet().GetNames()
	mode := "ENFORCED"
	switch {
	case len(config.GetRules()) == 0:
		return
	case config.GetReport():
		mode, t.Note = "REPORTED", "Mode: report. The rules only show what they would refuse, and change no route."
	default:
		t.Note = "Mode: enforce. A refused announcement is kept and shown, but gets no routes."
	}
	matched, refused := map[string]int{}, map[string]int{}
	for record := range t.view.Names() {
		rule, _ := t.view.RuleOf(record.Name)
		matched[rule.Match]++
		if _, ok := t.view.FirstRefusal(record); ok {
			refused[rule.Match]++
		}
	}
	groups := func(list *slimcppb.GroupList) []string {
		if list == nil {
			return []string{"*"}
		}
		return list.GetGroups()
	}
	for _, rule := range config.GetRules() {
		h, prefer, announce, export := good, "", groups(rule.GetAnnounce()), groups(rule.GetExport())
		least, missing := minInstances[rule.GetMatch()], 0
		if least != "" {
			missing = t.diagnosis.missingInstances()[rule.GetMatch()]
		}
		if refused[rule.GetMatch()] > 0 || missing > 0 {
			h = waiting
		}
		if rule.GetNearest() {
			prefer = "nearest"
		}
		finish := func(r row) {
			r["announce"], r["export"], r["missing"] = groupListOf(announce), groupListOf(export), missing
		}
		if !t.addRow(h, finish, "rule", rule.GetMatch(), "mode", mode, "announce", strings.Join(announce, " "), "export", strings.Join(export, " "),
			"prefer", prefer, "min", least,
			"names", strconv.Itoa(matched[rule.GetMatch()]), "refused", strconv.Itoa(refused[rule.GetMatch()])) {
			return
		}
	}
}

// groupList has the first maxListed groups of a list, and the list's length.
type groupList struct {
	Groups []string `json:"groups"`
	Count  int      `json:"count"`
}

func groupListOf(groups []string) groupList {
	return groupList{Groups: append([]string{}, truncateToMaxListed(groups)...), Count: len(groups)}
}

var routeStates = [...]struct {
	health health
	text   string
}{fsm.RoutePending: {waiting, "PENDING"}, fsm.RouteApplied: {good, "APPLIED"}, fsm.RouteFailed: {bad, "FAILED"}}

// addRouteRows adds a row for each route that the total in the page's headline counts. Paths are
// computed once for all names that share them (an fsm.Class), so the cost grows with the number of
// routes, and not with names times nodes.
func (t *table) addRouteRows() {
	for _, class := range t.view.NameClasses() {
		var records []*fsm.NameRecord
		var texts []string
		for _, record := range class.Records {
			if t.matchesService(record.Name) {
				records, texts = append(records, record), append(texts, record.Name.String())
			}
		}
		if t.More = t.ctx.Err() != nil; t.More || len(records) > 0 && !t.addRouteRowsOfClass(class.Class, records, texts) {
			return
		}
	}
}

func (t *table) addRouteRowsOfClass(class fsm.Class, records []*fsm.NameRecord, texts []string) bool {
	for id, link := range t.view.Forwarders(t.view.Paths(class)) {
		node, ok := t.view.Node(id)
		if !ok || !t.matchesArgument("node", id) || !t.matchesArgument("group", node.Group) ||
			!t.matchesArgument("a", link.SourceGroup, link.DestGroup) || !t.matchesArgument("b", link.SourceGroup, link.DestGroup) {
			continue
		}
		for i, record := range records {
			status, message := t.view.StatusOfRoute(link, node, record)
			if state := routeStates[status]; !t.addRow(state.health, nil, "name", texts[i], "node", id, "group", node.Group,
				"to", link.PeerGroup(node.Group), "state", state.text, "detail", message) {
				return false
			}
		}
	}
	return true
}
