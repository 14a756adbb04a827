package northbound

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/rows"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func (f *fleet) rowClient(t *testing.T) slimcppb.RowServiceClient {
	return slimcppb.NewRowServiceClient(connect(t, NewServer(NewService(f.options()), NewHealth(), NewLiveAccess(Access{}))))
}

func allOf[T any](t *testing.T) func(grpc.ServerStreamingClient[T], error) []*T {
	return func(stream grpc.ServerStreamingClient[T], err error) (all []*T) {
		t.Helper()
		for err == nil {
			var row *T
			if row, err = stream.Recv(); err == nil {
				all = append(all, row)
			}
		}
		if !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		return all
	}
}

func (f *fleet) nodeRows(t *testing.T) map[string]*slimcppb.NodeRow {
	byID := map[string]*slimcppb.NodeRow{}
	for _, row := range allOf[slimcppb.NodeRow](t)(f.rowClient(t).ListNodeRows(t.Context(), &controlplanepb.NodeListRequest{})) {
		byID[row.GetEntry().GetId()] = row
	}
	return byID
}

func (f *fleet) groupRows(t *testing.T) map[string]*slimcppb.GroupRow {
	byName := map[string]*slimcppb.GroupRow{}
	for _, row := range allOf[slimcppb.GroupRow](t)(f.rowClient(t).ListGroupRows(t.Context(), &controlplanepb.ListDomainsRequest{})) {
		byName[row.GetEntry().GetDomainName()] = row
	}
	return byName
}

func TestTheLastNodesOfALargeFleetHaveTheirStates(t *testing.T) {
	f := newFleet(t, mesh())
	for i := range 17_000 {
		f.register(fmt.Sprintf("g%d/%04d", i/4000, i%4000))
	}
	f.lose("g4/0996")
	f.depart("g4/0996")
	f.silence("g4/0997")
	for _, id := range []string{"g4/0998", "g4/0999"} {
		f.hold(id)
	}
	f.do(&slimcppb.SetAside{NodeId: "g4/0999", Session: f.sessions["g4/0999"].name, State: fsm.Unreachable})
	f.lose("g4/0998")
	f.lose("g4/0999")
	got := f.nodeRows(t)
	for id, want := range map[string]string{
		"g4/0995": `CONNECTED [] ""`, "g4/0996": `DEPARTED [] ""`, "g4/0997": `SILENT [] ""`,
		"g4/0998": `DISCONNECTED [cut off] "unknown"`, "g4/0999": `DISCONNECTED [down] "unknown"`,
	} {
		row := got[id]
		if text := fmt.Sprintf("%s %v %q", row.GetState(), row.GetMarks(), row.GetSidecarVersion()); text != want || (row.GetCutOffSinceUnixNanos() != 0) != (id == "g4/0998") {
			t.Errorf("%s is %v, want %s", id, row, want)
		}
	}
}

func TestNodeRowsSayWhoHasMTLS(t *testing.T) {
	for name, c := range map[string]struct {
		hub  func(*fleet)
		want []string // of bare/1, hub/1 and site/1
	}{
		"a hub with a sidecar":           {func(f *fleet) { f.registerWithLinkKey("hub", "hub:1") }, []string{"false NONE", "true MTLS", "true MTLS (dials only)"}},
		"a hub that serves its own port": {func(f *fleet) { f.register("hub/1", gateway("hub:1")) }, []string{"false NONE", "false NONE", "false "}},
	} {
		f := newFleet(t, mesh())
		c.hub(f)
		f.registerWithLinkKey("site", "")
		f.register("bare/1", inner())
		all := f.nodeRows(t)
		for i, id := range []string{"bare/1", "hub/1", "site/1"} {
			if got := fmt.Sprint(all[id].GetMtls(), " ", all[id].GetAuth()); got != c.want[i] {
				t.Errorf("%s: %s has %q, want %q", name, id, got, c.want[i])
			}
		}
	}
}

func TestGroupRowsHaveEachState(t *testing.T) {
	f := hubFleet(t, "h i a b c d e", bothHubs())
	f.giveSecrets(goodSecret, "a", "b", "c", "d", "e", "f", "h", "i")
	f.register("a/2", inner())
	f.lose("a/2")
	f.hold("b/1")
	f.lose("b/1")
	f.lose("c/1")
	f.do(&slimcppb.Evict{Group: "d"})
	got := f.groupRows(t)
	for group, want := range map[string]string{"a": "CONNECTED 1 of 2", "b": "CUT_OFF 0 of 1", "c": "DOWN 0 of 1", "d": "EVICTED 0 of 1", "f": "NO_NODES 0 of 0"} {
		if row := got[group]; fmt.Sprintf("%s %d of %d", row.GetState(), row.GetConnectedNodes(), row.GetNodeCount()) != want || rows.IsIsolated(row) {
			t.Errorf("%s is %v, want %s", group, row, want)
		}
	}
	f.remove("h/1")
	if row := f.groupRows(t)["e"]; row.GetWantedLinks() != 2 || row.GetAppliedLinks() != 1 || rows.IsIsolated(row) {
		t.Errorf("with one hub, a site is %v", row)
	}
	f.remove("i/1")
	if row := f.groupRows(t)["e"]; !rows.IsIsolated(row) {
		t.Errorf("without a hub, a site is %v", row)
	}
	for pair, want := range map[[2]string]string{{"a", "e"}: rows.NotLinked, {"h", "e"}: "PENDING"} {
		if state := rows.PairState(f.view(), pair[0], pair[1]); state != want {
			t.Errorf("%v are %s, want %s", pair, state, want)
		}
	}
}

func TestPagesHaveTheRoutesOfUpstreamsList(t *testing.T) {
	f := twoHubs(t)
	for i := range 500 {
		f.announce("a/1", fmt.Sprint("agent-", i))
	}
	request := &controlplanepb.RouteListRequest{DestNodeId: "a/1"}
	want := allOf[controlplanepb.RouteEntry](t)(f.operator(t).ListRoutes(t.Context(), request))
	pages := allOf[slimcppb.RoutePage](t)(f.rowClient(t).ListRoutePages(t.Context(), request))
	var got []*controlplanepb.RouteEntry
	for _, page := range pages {
		if got = append(got, page.GetEntries()...); proto.Size(page) > 2*routePageBytes {
			t.Errorf("a page has %d bytes", proto.Size(page))
		}
	}
	if len(pages) < 3 || !slices.EqualFunc(got, want, func(a, b *controlplanepb.RouteEntry) bool { return proto.Equal(a, b) }) {
		t.Errorf("%d pages have %d routes, want %d", len(pages), len(got), len(want))
	}
}

func TestNobodyIsToldToForgetADeadHub(t *testing.T) {
	f := twoHubs(t)
	f.remove("h/1")
	f.remove("b/1")
	service := NewService(f.options())
	for pair, advises := range map[[2]string]bool{{"a", "h"}: false, {"b", "i"}: true} {
		answer, err := service.ExplainLink(Local(t.Context()), &slimcppb.ExplainLinkRequest{GroupA: pair[0], GroupB: pair[1]})
		if err != nil || strings.Contains(fmt.Sprint(answer), "group forget") != advises {
			t.Errorf("%v: %v, %v", pair, answer, err)
		}
	}
}
