package statetest

import (
	"context"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Name is the name that a node announces in the state of NewLinked.
var Name = fsm.Name{C0: "org", C1: "ns", C2: "app", ID: fsm.NoInstance}

// Log stands in for the Raft log in tests: it applies each proposed command to its store at once.
type Log struct {
	*fsm.Store
	tb testing.TB
	mu sync.Mutex
}

// New returns a state with a topology of one segment, and no node.
func New(tb testing.TB, graces *slimcppb.Graces, links ...*slimcppb.Adjacency) *Log {
	tb.Helper()
	l := &Log{Store: fsm.New(), tb: tb}
	l.MustApply(&slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion})
	l.MustApply(&slimcppb.SetFleetConfig{Config: &slimcppb.FleetConfig{
		Graces: graces, Topology: &slimcppb.Topology{Segments: []*slimcppb.Segment{{Name: "default", Links: links}}},
	}})
	return l
}

// NewLinked returns a state with one link that is up, from a/n1 to b/z. The source has the siblings a/x and
// a/y. The node b/z announces Name, and has the sibling b/n1.
func NewLinked(tb testing.TB, graces *slimcppb.Graces) (*Log, *fsm.Link) {
	tb.Helper()
	l := New(tb, graces, &slimcppb.Adjacency{Group: "a", Neighbors: []string{"b"}})
	l.register("b", "z", &slimcppb.ConnectionDetail{ExternalEndpoint: new("b:1")})
	l.register("b", "n1")
	for _, node := range []string{"n1", "x", "y"} {
		l.register("a", node)
	}
	link, _ := l.View().LinkBetween("a", "b")
	dialled := &slimcppb.LinkAck{LinkId: link.ID, Revision: link.SourceRevision, Success: true}
	l.MustApply(&slimcppb.NodeReconciled{NodeId: "a/n1", Session: Session("a/n1"), Links: []*slimcppb.LinkAck{dialled}})
	l.MustApply(&slimcppb.ClaimLink{Session: Session("b/z"), Sequence: 1, LinkId: link.ID, MessageId: "m"})
	l.MustApply(&slimcppb.Announce{Session: Session("b/z"), Sequence: 2, Changes: []*slimcppb.NameChange{{Name: Name.Proto()}}})
	link, _ = l.View().Link(link.ID)
	return l, link
}

// Session returns the session name that NewLinked gives a node.
func Session(nodeID string) *slimcppb.SessionName {
	return &slimcppb.SessionName{ReplicaId: "cp", BootId: nodeID, Counter: 1}
}

func (l *Log) register(group, node string, details ...*slimcppb.ConnectionDetail) {
	l.MustApply(&slimcppb.RegisterNode{Session: Session(fsm.NodeID(group, node)), Group: group, Node: node, Details: details})
}

// MustApply applies a command with the given payload, and fails the test if that is refused.
func (l *Log) MustApply(payload proto.Message) {
	l.tb.Helper()
	command := &slimcppb.Command{}
	fields := command.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fields.Get(i).Message() == payload.ProtoReflect().Descriptor() {
			command.ProtoReflect().Set(fields.Get(i), protoreflect.ValueOfMessage(payload.ProtoReflect()))
		}
	}
	if _, err := l.Propose(l.tb.Context(), command); err != nil {
		l.tb.Fatalf("%T: %v", payload, err)
	}
}

// Propose applies a command as the leader of the first term.
func (l *Log) Propose(_ context.Context, command *slimcppb.Command) (fsm.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	view := l.View()
	command.Term, command.Schema, command.Generation = 1, view.ActiveSchema(), view.Generation()
	command.Seed, command.TimeUnixNanos = view.Index(), time.Now().UnixNano()
	result := l.Apply(view.Index()+1, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0]
	return result, result.Err
}
