package console

import (
	"slices"
	"strconv"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/watch"
)

// The tables of this file list names, their instances, rules and routes.

// ofService reports whether a name is of the service that is asked for, if one is.
func (t *table) ofService(name fsm.Name) bool {
	wanted := t.arguments.Get("name")
	return wanted == "" || strings.HasSuffix(wanted, name.C2) && wanted == fsm.ServiceOf(name)
}

// refusalState returns the state of what a rule refuses.
func refusalState(refusal fsm.Refusal) (health, string) {
	if refusal.Enforced {
		return bad, "REFUSED"
	}
	return waiting, "WOULD_BE_REFUSED"
}

func (t *table) names() {
	asked := func(a fsm.Announcer) bool { return t.passes("group", a.Group) && t.passes("node", a.NodeID) }
	for record := range t.view.Names() {
		rule, _ := t.view.RuleOf(record.Name)
		if !t.passes("rule", rule.Match) || !slices.ContainsFunc(record.Announcers, asked) {
			continue
		}
		h, state, detail := good, "ANNOUNCED", ""
		if refusal, refused := t.view.FirstRefusal(record); refused {
			h, state = refusalState(refusal)
			if refusal.Enforced && len(t.view.ClassOf(record).Groups()) > 0 {
				h, state = waiting, "PARTLY_REFUSED"
			}
			detail = refusal.Announcer.NodeID + " " + refusal.Reason()
		}
		nodes, text := watch.Announcers(record)
		finish := func(r row) { r["nodes"], r["count"] = nodes, len(record.Announcers) }
		if !t.add(h, finish, "name", record.Name.String(), "state", state, "nodes", text, "rule", rule.Match, "detail", detail) {
			return
		}
	}
}

// instances has a row for each announcement.
func (t *table) instances() {
	for record := range t.view.Names() {
		if !t.ofService(record.Name) {
			continue
		}
		for _, announcer := range record.Announcers {
			h, state, detail := good, "ANNOUNCED", ""
			if refusal, refused := t.view.RefusalOf(record.Name, announcer); refused {
				h, state = refusalState(refusal)
				detail = "It " + refusal.Reason()
			}
			if !t.add(h, nil, "node", announcer.NodeID, "group", announcer.Group, "state", state, "instance", record.Name.ID.String(), "detail", detail) {
				return
			}
		}
	}
}

func (t *table) rules() {
	config := t.view.Fleet().GetNames()
	mode := "ENFORCED"
	switch {
	case len(config.GetRules()) == 0:
		t.Note = "There are no rules: every group may announce every name."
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
		if refused[rule.GetMatch()] > 0 {
			h = waiting
		}
		if rule.GetNearest() {
			prefer = "nearest"
		}
		finish := func(r row) { r["announce"], r["export"] = groupListOf(announce), groupListOf(export) }
		if !t.add(h, finish, "rule", rule.GetMatch(), "mode", mode, "announce", strings.Join(announce, " "), "export", strings.Join(export, " "),
			"prefer", prefer, "names", strconv.Itoa(matched[rule.GetMatch()]), "refused", strconv.Itoa(refused[rule.GetMatch()])) {
			return
		}
	}
}

// groupList is the beginning of a rule's list of groups.
type groupList struct {
	Groups []string `json:"groups"`
	Count  int      `json:"count"`
}

func groupListOf(groups []string) groupList {
	return groupList{Groups: append([]string{}, listed(groups)...), Count: len(groups)}
}

var routeStates = [...]struct {
	health health
	text   string
}{fsm.RoutePending: {waiting, "PENDING"}, fsm.RouteApplied: {good, "APPLIED"}, fsm.RouteFailed: {bad, "FAILED"}}

// routes lists what the headline counts. Names of one class have the same paths, so the pass
// costs the routes that it yields, and not each name at each node.
func (t *table) routes() {
	for _, class := range t.view.NameClasses() {
		var records []*fsm.NameRecord
		var texts []string
		for _, record := range class.Records {
			if t.ofService(record.Name) {
				records, texts = append(records, record), append(texts, record.Name.String())
			}
		}
		if t.More = t.ctx.Err() != nil; t.More || len(records) > 0 && !t.routesOf(class.Class, records, texts) {
			return
		}
	}
}

func (t *table) routesOf(class fsm.Class, records []*fsm.NameRecord, texts []string) bool {
	for id, link := range t.view.Forwarders(t.view.Paths(class)) {
		node, ok := t.view.Node(id)
		if !ok || !t.passes("node", id) || !t.passes("group", node.Group) ||
			!t.passes("a", link.SourceGroup, link.DestGroup) || !t.passes("b", link.SourceGroup, link.DestGroup) {
			continue
		}
		for i, record := range records {
			status, message := t.view.StatusOfRoute(link, node, record)
			if state := routeStates[status]; !t.add(state.health, nil, "name", texts[i], "node", id, "group", node.Group,
				"to", link.PeerGroup(node.Group), "state", state.text, "detail", message) {
				return false
			}
		}
	}
	return true
}
