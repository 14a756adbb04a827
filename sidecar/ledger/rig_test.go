package ledger_test

import (
	"strconv"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/ledger"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/note"
)

type message = controllerpb.ControlMessage

// link is the only link of the node in these tests.
const link = "link"

// rig plays both the node and the cluster for a ledger.
type rig struct {
	*ledger.Ledger
	t        *testing.T
	requests int
}

func unlisted(t *testing.T) *rig { return &rig{Ledger: ledger.New(), t: t} }

// listed returns a ledger that has seen a list with the node's own names and its routes.
func listed(t *testing.T, own, routed []string) *rig {
	r := unlisted(t)
	r.answerList(r.askForList(), own, routed)
	return r
}

func wire(name string) *dataplanepb.Name { return simulator.InstanceName("org", "ns", name) }

func (r *rig) encoded(name string) string {
	parsed, err := fsm.ParseName(wire(name))
	if err != nil {
		r.t.Fatal(err)
	}
	return parsed.Key().Encoded()
}

func routes(linkID *string, names ...string) (all []*controllerpb.Route) {
	for _, name := range names {
		all = append(all, &controllerpb.Route{Name: wire(name), LinkId: linkID})
	}
	return all
}

func (r *rig) send(m *message) (id string) {
	r.requests++
	m.MessageId = strconv.Itoa(r.requests)
	r.ObserveRequest(m)
	return m.GetMessageId()
}

func (r *rig) askForList() string {
	return r.send(&message{Payload: &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: &controllerpb.RouteListRequest{}}})
}

func (r *rig) answerList(id string, own, routed []string) {
	list := &controllerpb.RouteListResponse{OriginalMessageId: id, Done: true}
	add := func(names []string, over *controllerpb.ConnectionEntry) {
		for _, name := range names {
			list.Entries = append(list.Entries, &controllerpb.RouteEntry{Name: wire(name), Connections: []*controllerpb.ConnectionEntry{over}})
		}
	}
	add(own, &controllerpb.ConnectionEntry{Id: 1, ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_EDGE})
	add(routed, &controllerpb.ConnectionEntry{Id: 2, ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE, LinkId: new(link)})
	m := &message{Payload: &controllerpb.ControlMessage_RouteListResponse{RouteListResponse: list}}
	encoded, err := proto.Marshal(m)
	chunk, ok := brief.Open(encoded)
	if err != nil || !ok {
		r.t.Fatalf("the list cannot be read: %v", err)
	}
	r.ReadRouteListChunk(chunk)
	r.ObserveAnswer(m)
}

func (r *rig) command(command *controllerpb.ConfigurationCommand) string {
	return r.send(&message{Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command}})
}

func (r *rig) acknowledge(id string, success bool, names ...string) {
	ack := &controllerpb.ConfigurationCommandAck{OriginalMessageId: id}
	for _, route := range routes(new(link), names...) {
		ack.RoutesStatus = append(ack.RoutesStatus, &controllerpb.RouteAck{Route: route, Success: success})
	}
	r.ObserveAnswer(&message{Payload: &controllerpb.ControlMessage_ConfigCommandAck{ConfigCommandAck: ack}})
}

func (r *rig) set(success bool, names ...string) {
	r.acknowledge(r.command(&controllerpb.ConfigurationCommand{RoutesToSet: routes(new(link), names...)}), success, names...)
}

func (r *rig) delete(success bool, names ...string) {
	r.acknowledge(r.command(&controllerpb.ConfigurationCommand{RoutesToDelete: routes(new(link), names...)}), success, names...)
}

func (r *rig) announce(names ...string) uint64 {
	return r.RecordNotice(&controllerpb.ConfigurationCommand{RoutesToSet: routes(nil, names...)})
}

func (r *rig) withdraw(names ...string) uint64 {
	return r.RecordNotice(&controllerpb.ConfigurationCommand{RoutesToDelete: routes(nil, names...)})
}

func (r *rig) recall(asked *slimcppb.RecallRequest) *slimcppb.RecalledRoutes {
	return r.wholeRecall(asked).GetRoutes()
}

func (r *rig) wholeRecall(asked *slimcppb.RecallRequest) *slimcppb.Recall {
	request := &controllerpb.ConnectionListRequest{}
	note.Attach(request, &slimcppb.SidecarNote{RecallRequest: asked})
	id := r.send(&message{Payload: &controllerpb.ControlMessage_ConnectionListRequest{ConnectionListRequest: request}})
	if proto.Size(request) > 0 {
		r.t.Error("the note has reached the node")
	}
	list := &controllerpb.ConnectionListResponse{OriginalMessageId: id, Done: true}
	r.ObserveAnswer(&message{Payload: &controllerpb.ControlMessage_ConnectionListResponse{ConnectionListResponse: list}})
	return note.OfListMessage(list).GetRecall()
}

func (r *rig) wantRoutes(names ...string) {
	r.t.Helper()
	recalled := r.recall(&slimcppb.RecallRequest{})
	var sum uint64
	for _, name := range names {
		sum += brief.Hash(recalled.GetSeed(), r.encoded(name), link)
	}
	if recalled == nil || recalled.GetSum() != sum {
		r.t.Errorf("the recall %v is not that of %v", recalled, names)
	}
}

// resume begins a stream to a replica whose state has the names, and returns the numbers of the missed notices.
func (r *rig) resume(names ...string) (numbers []uint64, ok bool) {
	known := &slimcppb.KnownNames{Seed: 7}
	for _, name := range names {
		known.Sum += brief.HashName(known.GetSeed(), []byte(r.encoded(name)))
	}
	missed, ok := r.Resume(known)
	for _, notice := range missed {
		numbers = append(numbers, notice.Number)
	}
	return numbers, ok
}
