package northbound

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// fits reports whether a text says what a reason stands for.
func fits(reason slimcppb.Reason, text string) bool {
	pattern, known := map[slimcppb.Reason]string{
		slimcppb.Reason_REASON_NODE_DISCONNECTED:   `node \S+ has not been connected`,
		slimcppb.Reason_REASON_NODE_SILENT:         "does not answer",
		slimcppb.Reason_REASON_NODE_LEAVING:        "is leaving",
		slimcppb.Reason_REASON_NODE_GONE:           "has departed",
		slimcppb.Reason_REASON_GROUP_DISCONNECTED:  "ha(s|ve) no (connected )?node",
		slimcppb.Reason_REASON_GROUP_SILENT:        "no connected node of group",
		slimcppb.Reason_REASON_GROUP_CASE_MISMATCH: "only by case",
		slimcppb.Reason_REASON_ENDPOINT_MISSING:    "neither group",
		slimcppb.Reason_REASON_ENDPOINT_MALFORMED:  "nobody can dial",
		slimcppb.Reason_REASON_NOT_IN_TOPOLOGY:     "no segment|no topology",
		slimcppb.Reason_REASON_LINK_PENDING:        "has been dialling|has waited to be dialled|no link yet",
		slimcppb.Reason_REASON_LINK_UNCLAIMED:      "has claimed the connection",
		slimcppb.Reason_REASON_LINK_FAILED:         "and failed|that failed before",
		slimcppb.Reason_REASON_LINK_DISPUTED:       "is disputed",
		slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED:  "nobody announces",
		slimcppb.Reason_REASON_NO_PATH:             "is isolated|there is no way|belongs to no group",
		slimcppb.Reason_REASON_ROUTE_PENDING:       "routes not applied|is PENDING",
		slimcppb.Reason_REASON_ROUTE_FAILED:        "routes failed|is FAILED",
		slimcppb.Reason_REASON_REMOVAL_PENDING:     "still hold",
		slimcppb.Reason_REASON_LIMIT_REACHED:       "has reached",
	}[reason]
	return known && regexp.MustCompile(pattern).MatchString(text)
}

// wantReason checks that the code of an explanation agrees with its lines.
func wantReason(tb testing.TB, answer *slimcppb.Explanation) {
	tb.Helper()
	if answer.GetWorks() != (answer.Reason == nil) || !answer.GetWorks() && !fits(answer.GetReason(), strings.Join(answer.GetLines(), "\n")) {
		tb.Errorf("the reason does not fit: %v", answer)
	}
}

// wantCauses checks that the causes agree with the lines.
func wantCauses(tb testing.TB, answer *slimcppb.ConvergenceResponse) {
	tb.Helper()
	problems := 0
	for _, cause := range answer.GetCauses() {
		for _, message := range cause.GetMessages() {
			if !fits(cause.GetReason(), message) || cause.GetWarning() == slices.Contains(answer.GetLines(), message) {
				tb.Errorf("%q is in %v", message, cause)
			}
		}
		if !cause.GetWarning() {
			problems += int(cause.GetCount())
		}
	}
	if problems != len(answer.GetLines()) {
		tb.Errorf("%d problems are counted in %v", problems, answer)
	}
}

func TestCausesCountEveryFinding(t *testing.T) {
	f := newFleet(t, star("hub"))
	for i := range 120 {
		id := fmt.Sprintf("g%d/%d", i%30, i)
		f.register(id)
		f.lose(id)
	}
	for _, c := range []struct {
		request  *slimcppb.ConvergenceRequest
		count    uint64
		messages int
	}{
		{&slimcppb.ConvergenceRequest{}, 120, 10},
		{&slimcppb.ConvergenceRequest{Verbose: true}, 120, 120},
		{&slimcppb.ConvergenceRequest{Group: "g1"}, 4, 4},
	} {
		answer, err := f.operator(t).Convergence(t.Context(), c.request)
		if err != nil {
			t.Fatal(err)
		}
		if got := answer.GetCauses(); len(got) != 2 || !got[1].GetWarning() || got[0].GetCount() != c.count || len(got[0].GetMessages()) != c.messages {
			t.Errorf("%v: %v", c.request, got)
		}
	}
}

func TestVerboseCausesAreBounded(t *testing.T) {
	got := causesToProto(slices.Repeat(diagnose.Findings{{Cause: strings.Repeat("x", 1000)}}, 10_000), &slimcppb.ConvergenceRequest{Verbose: true})[0]
	if size := proto.Size(got); size > 2<<20 || got.GetCount() != 10_000 {
		t.Errorf("%d findings in %d bytes", got.GetCount(), size)
	}
}

func TestCausesOfAGroupIncludeWhatConcernsEverybody(t *testing.T) {
	findings := diagnose.Findings{{Cause: "all"}, {Cause: "ours", Groups: []string{"a"}}, {Cause: "theirs", Groups: []string{"b"}}}
	if got := causesToProto(findings, &slimcppb.ConvergenceRequest{Group: "a"})[0].GetMessages(); !slices.Equal(got, []string{"all", "ours"}) {
		t.Error(got)
	}
}
