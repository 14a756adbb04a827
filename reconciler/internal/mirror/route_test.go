package mirror

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// stateNames has the names of the states, in the order of Route's fields and of their constants.
var stateNames = [4][]string{
	{"own", "unverified", "found", "foundUnverified"},
	{"remembered", "withdrawn", "forgotten", "refused"},
	{"presumedPlain", "plain", "pinned"},
	{"once", "maybeTwice"},
}

var routeEvents = map[string]func(Route) Route{
	"set unverified":        Route.onSetUnverified,
	"set pinned":            Route.onSetPinned,
	"found":                 Route.onFound,
	"older than the stream": func(r Route) Route { return r.onAgeGuessed(SetBeforeStream) },
	"age unknown":           func(r Route) Route { return r.onAgeGuessed(AgeUnknown) },
	"withdrawal":            Route.onWithdrawal,
	"full state":            Route.onFullState,
	"pin sent":              Route.onPinSent,
	"pin acknowledged":      Route.onPinAcknowledged,
	"shown plain":           Route.onShownPlain,
	"deletion refused":      Route.onDeletionRefused,
}

func namesOf(r Route) []string {
	return []string{stateNames[0][r.origin], stateNames[1][r.memory], stateNames[2][r.text], stateNames[3][r.copies]}
}

func everyRoute() (routes []Route) {
	for o := range foundUnverified + 1 {
		for m := range refused + 1 {
			for t := range pinned + 1 {
				routes = append(routes, Route{o, m, t, once}, Route{o, m, t, maybeTwice})
			}
		}
	}
	return routes
}

// transition is a row of the table in doc.go.
type transition struct{ event, condition, result string }

func readTransitions(t *testing.T) (rows []transition) {
	t.Helper()
	comment, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(comment), "it becomes\n")
	table, _, _ = strings.Cut(table, "\n//\n")
	gap := regexp.MustCompile(`\s{2,}`)
	for line := range strings.SplitSeq(table, "\n") {
		cells := gap.Split(strings.TrimPrefix(line, "//\t"), -1)
		if len(cells) != 3 || routeEvents[cells[0]] == nil {
			t.Fatalf("%q is no row of an event", line)
		}
		rows = append(rows, transition{cells[0], cells[1], cells[2]})
	}
	return rows
}

func (row transition) fits(states []string) bool {
	holds := func(name string) bool { return name == "any" || slices.Contains(states, name) }
	for part := range strings.SplitSeq(row.condition, ", ") {
		names, isNegated := strings.CutPrefix(part, "not ")
		if slices.ContainsFunc(strings.Split(names, " or "), holds) == isNegated {
			return false
		}
	}
	return true
}

func (row transition) apply(states []string) {
	for name := range strings.SplitSeq(row.result, ", ") {
		for field, names := range stateNames {
			if slices.Contains(names, name) {
				states[field] = name
			}
		}
	}
}

func TestTheEventsOfARouteDoWhatThePackagesCommentSays(t *testing.T) {
	rows := readTransitions(t)
	for event, happen := range routeEvents {
		for _, route := range everyRoute() {
			want := namesOf(route)
			if at := slices.IndexFunc(rows, func(row transition) bool { return row.event == event && row.fits(want) }); at >= 0 {
				rows[at].apply(want)
			}
			if got := namesOf(happen(route)); !slices.Equal(got, want) {
				t.Errorf("%s turns %v into %v, but the table has %v", event, namesOf(route), got, want)
			}
		}
	}
}
