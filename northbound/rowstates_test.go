package northbound

import (
	"slices"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/northbound/rows"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func rowClientWith(t *testing.T, options Options) slimcppb.RowServiceClient {
	return slimcppb.NewRowServiceClient(connect(t, NewServer(NewService(options), NewHealth(), NewLiveAccess(Access{}))))
}

func TestAHubIsCutOffOnlyWhileNamesPassIt(t *testing.T) {
	f := twoHubs(t)
	f.cutOff("h/1")
	if row := f.groupRows(t)["h"]; row.GetState() != rows.CutOff {
		t.Errorf("with its links, the hub is %v", row)
	}
	f.cutLink("a", "h")
	f.cutLink("b", "h")
	f.avoid("h/1")
	if row := f.groupRows(t)["h"]; row.GetState() != rows.Down {
		t.Errorf("without its links, the hub is %v", row)
	}
}

func TestNodeRowsMarkDrainedNodesAndDuplicates(t *testing.T) {
	f := newFleet(t, mesh())
	f.register("a/1", gateway("a:1"))
	f.register("a/1", gateway("other:1"))
	f.findCopy("a/1")
	f.register("b/1")
	f.drain("b/1")
	all := f.nodeRows(t)
	if row := all["a/1"]; !row.GetDuplicate() || len(row.GetMarks()) > 0 {
		t.Errorf("the id of two processes has the row %v", row)
	}
	if row := all["b/1"]; row.GetDuplicate() || !slices.Equal(row.GetMarks(), []string{"drained"}) {
		t.Errorf("the drained node has the row %v", row)
	}
}

// A replica without a quorum has sessions that the state does not know of (protocol S6).
func TestAStaleReadShowsUncommittedNodesAsConnected(t *testing.T) {
	f := newFleet(t, mesh())
	for _, id := range []string{"b/1", "c/1"} {
		f.register(id)
		f.lose(id)
	}
	options := f.options()
	options.Provisional = func() []string { return []string{"d/1", "b/1", "a/1"} }
	ctx := metadata.AppendToOutgoingContext(t.Context(), ConsistencyKey, Stale)
	var got []string
	for _, row := range allOf[slimcppb.NodeRow](t)(rowClientWith(t, options).ListNodeRows(ctx, &controlplanepb.NodeListRequest{})) {
		got = append(got, row.GetEntry().GetId()+" "+row.GetState())
	}
	if want := []string{"a/1 CONNECTED", "b/1 CONNECTED", "c/1 DISCONNECTED", "d/1 CONNECTED"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEachLinkRowHasItsOwnTraffic(t *testing.T) {
	f := oneHub(t)
	options := f.options()
	options.Traffic = f.congested("a-h")
	all := allOf[slimcppb.LinkRow](t)(rowClientWith(t, options).ListLinkRows(t.Context(), &controlplanepb.LinkListRequest{}))
	if len(all) != 2 {
		t.Fatalf("the links are %v", all)
	}
	for _, row := range all { // In these reports, a group has sent as many messages as the code of its letter.
		if traffic := row.GetTraffic(); traffic.GetToDest().GetMessages() != uint64(row.GetSourceGroup()[0]) || traffic.GetToSource().GetMessages() != 'h' {
			t.Errorf("wrong traffic in %v", row)
		}
	}
}

func TestANameIsPartlyRefusedOnlyByAnEnforcedRule(t *testing.T) {
	f := serviceFleet(t, "ab", "", mesh())
	f.announce("a/1", "svc")
	f.announce("b/1", "svc")
	for report, want := range map[bool]string{false: rows.PartlyRefused, true: rows.WouldBeRefused} {
		f.setRules(report, &slimcppb.NameRule{Match: "org/ns/svc", Announce: groupList("a")})
		var got []string
		for record := range f.view().Names() {
			state, _ := rows.NameState(f.view(), record)
			got = append(got, state)
		}
		if !slices.Equal(got, []string{want}) {
			t.Errorf("with report %t the name is %q, want %s", report, got, want)
		}
	}
}
