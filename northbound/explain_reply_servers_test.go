package northbound

import (
	"slices"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// waysBack returns the lines with which explain begins each way back to a caller in group b.
func (f *fleet) waysBack(t *testing.T, name string) []string {
	t.Helper()
	answer, err := NewService(f.options()).ExplainRoute(handlerContext(), &slimcppb.ExplainRouteRequest{Name: name, Group: "b", Caller: "org/ns/b1"})
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(answer.GetLines(), func(line string) bool { return !strings.HasPrefix(line, "the way back") })
}

func TestNoPathBackIsCheckedFromAGroupThatARuleRefuses(t *testing.T) {
	f := chainWithSiblings(t)
	f.announce("c/1", "a1")
	config := ruled(false, &slimcppb.NameRule{Match: "org/ns/a1", Announce: &slimcppb.GroupList{Groups: []string{"a"}}})
	config.Topology = &slimcppb.Topology{Segments: []*slimcppb.Segment{star("a")}}
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
	if got := f.waysBack(t, "org/ns/a1"); !slices.Equal(got, []string{"the way back, from group a:"}) {
		t.Errorf("explain says %q", got)
	}
}

func TestNoPathBackIsCheckedFromAnInstanceThatWasNotAskedFor(t *testing.T) {
	f := chainWithSiblings(t)
	if got := f.waysBack(t, "org/ns/a1/00000000-0000-0000-0000-000000000001"); len(got) > 0 {
		t.Errorf("explain says %q", got)
	}
}
