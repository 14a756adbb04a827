package southbound

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// single is a replica whose log is a store alone.
type single struct {
	store *fsm.Store
	index uint64
}

func (s *single) ReplicaID() string                       { return "single" }
func (s *single) BootID() string                          { return "boot" }
func (s *single) LeaderKnown() (bool, time.Time)          { return true, time.Time{} }
func (s *single) Read(context.Context) (*fsm.View, error) { return s.store.View(), nil }

func (s *single) Propose(_ context.Context, command *slimcppb.Command) (fsm.Result, error) {
	s.index++
	command = proto.CloneOf(command)
	command.TimeUnixNanos = time.Now().UnixNano()
	return s.store.Apply(s.index, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0], nil
}

func (s *single) must(t *testing.T, command *slimcppb.Command) {
	t.Helper()
	if result, _ := s.Propose(t.Context(), command); result.Err != nil {
		t.Fatal(result.Err)
	}
}

// begin begins the log.
func begin(t *testing.T) *single {
	t.Helper()
	s := &single{store: fsm.New()}
	s.must(t, &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "test", ActiveSchema: fsm.SchemaVersion}}})
	return s
}

// A stream whose node has no answer yet learns, too, that the state has lost its session.
func TestSessionLostBeforeTheAnswerIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := begin(t)
		s := New(Options{Proposer: l, Store: l.store})
		defer s.Close()
		st := s.newStream(t.Context())
		st.registration = &registration{nodeID: "g/n"}
		s.mu.Lock()
		st.currentSession = s.nextSessionName()
		s.indexStream(st)
		s.mu.Unlock()
		l.must(t, &slimcppb.Command{Generation: 1, Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
			Session: st.currentSession.Proto(), Group: "g", Node: "n",
		}}})
		(&sessionProposer{stream: st}).setCommitted()
		<-st.sessionLost // it looks once by itself
		synctest.Wait()
		l.must(t, &slimcppb.Command{Generation: 1, Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{Session: st.currentSession.Proto()}}})
		synctest.Wait()
		if len(st.sessionLost) == 0 || !st.needsNewSession() {
			t.Error("the stream goes on without a session")
		}
	})
}

// The links of a report are bounded, whatever their number: they stay in memory for as long
// as the stream.
func TestReportedLinksAreBounded(t *testing.T) {
	l := begin(t)
	request := &controllerpb.RegisterNodeRequest{NodeId: "n", DomainName: new(string)}
	*request.DomainName = "g"
	mark := sha256.Sum256([]byte("test")) // the cluster's, by which it knows its links
	for i := range uint32(maxListedLinks + 10) {
		id := uuid.UUID{6: 0x80, 8: 0x80}
		copy(id[:6], mark[:])
		binary.BigEndian.PutUint32(id[12:], i)
		text := id.String()
		request.Connections = append(request.Connections, &controllerpb.ConnectionEntry{
			LinkId: &text, Direction: controllerpb.ConnectionDirection_CONNECTION_DIRECTION_INCOMING,
		})
	}
	r, err := parseRegistration(l.store.View(), &controllerpb.ControlMessage{
		Payload: &controllerpb.ControlMessage_RegisterNodeRequest{RegisterNodeRequest: request},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(r.knownLinks) != maxListedLinks || len(r.command.GetLinks())+len(r.overflowLinks) != maxListedLinks || len(r.skippedPartErrs) != 1 {
		t.Errorf("%d links are kept, %d are told and %d claimed, %d are left out with a reason",
			len(r.knownLinks), len(r.command.GetLinks()), len(r.overflowLinks), len(r.skippedPartErrs))
	}
}

func TestANewStreamIsStillFollowedWhenTheOldOneEnds(t *testing.T) {
	l := begin(t)
	s := New(Options{Proposer: l, Store: l.store})
	defer s.Close()
	old, fresh := s.newStream(t.Context()), s.newStream(t.Context())
	s.mu.Lock()
	for _, st := range []*stream{old, fresh} {
		st.registration, st.currentSession = &registration{nodeID: "g/n"}, s.nextSessionName()
		s.indexStream(st)
	}
	s.mu.Unlock()
	s.unindexStream(old)
	for what, changes := range map[string]fsm.Changes{"its node": {Nodes: []string{"g/n"}}, "everything": {All: true}} {
		if got := s.streamsOf(changes); len(got) != 1 || got[0] != fresh {
			t.Errorf("a change of %s concerns the streams %v, want the new one", what, got)
		}
	}
}

func TestAFullOutboxRefusesMessagesButCanBeFlushed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := make(chan struct{})
		o := &outbox{send: func(*controllerpb.ControlMessage) error { <-reads; return nil }}
		for range 1 + outboxMessages { // the writer holds one
			o.offer(&controllerpb.ControlMessage{})
			synctest.Wait()
		}
		if o.tryOffer(&controllerpb.ControlMessage{}, nil) {
			t.Error("a full outbox took a message")
		}
		time.AfterFunc(time.Second, func() { close(reads) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := o.flush(ctx); err != nil {
			t.Errorf("flush: %v", err)
		}
	})
}
