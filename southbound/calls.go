package southbound

import (
	"cmp"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

const (
	// DefaultCallTimeout is how long a node may take to answer (protocol C9).
	DefaultCallTimeout = 90 * time.Second
	// MaxMessageBytes is the largest message that is sent to a node; a larger one would break the
	// stream. A node's limit is 4 MiB, frame included.
	MaxMessageBytes = 4<<20 - 1024

	// SilentAfter is how long a node may send no response to a request before it counts as silent
	// (protocol C9). It is measured from when the request was written to the stream.
	SilentAfter = 10 * time.Second

	maxAnswerEntries = 2_000_000
	maxAnswerBytes   = 256 << 20
)

// Call is one request to a node. Exactly one of Command, Encoded, ListConnections and
// ListRoutes is set.
type Call struct {
	NodeID  string
	Session fsm.SessionName
	// Term is the Raft term of the calling leader (protocol C14).
	Term uint64

	Command         *controllerpb.ConfigurationCommand
	Encoded         []byte // an encoded command, which is sent as it is
	ListConnections bool
	ListRoutes      bool

	// Timeout is DefaultCallTimeout if it is 0.
	Timeout time.Duration
	// Late, if set, is called once, from another goroutine, if the node answers after the call has
	// ended with ErrTimeout. It shows that the node has recovered.
	Late func()
	// Silent, if set, is called, from another goroutine, whenever the node has sent no response to the
	// request for SilentAfter. Time in which this process did not run, or did not read the stream, does
	// not count.
	Silent func()
	// Brief requests a shortened answer. A list then omits what the reconciler does not compare:
	// connections to peers, names reached only over those, and the connections' configurations. That
	// matters because a node may list every name of the fleet once for each peer. The acknowledgement
	// of an Encoded command omits its per-route results if all routes succeeded (see
	// Answer.AllRoutesDone), and always for a full state.
	Brief bool
	// Digest requests checksums instead of the routes over links. It applies only with ListRoutes and Brief.
	Digest *slimcppb.DigestRequest
	// PeerSeed, if not 0, requests Answer.PeerSums, and is the seed of its hashes. It applies only with
	// ListRoutes and Brief.
	PeerSeed uint64
	// Recall requests a summary of the node's routes from its sidecar's ledger, which comes as
	// Answer.Recall (protocol H10). It applies only with ListConnections.
	Recall *slimcppb.RecallRequest
	// RouteAcks, if not 0, is how many per-route results to expect for an Encoded full state: one for
	// each route that it lists or removes. If that many succeed, the sidecar may omit them, and
	// Answer.AllRoutesDone is true. Do not combine it with Brief.
	RouteAcks uint32
}

// Answer is a node's response to a Call. If Err is set, it has no data from the node: there are no
// partial answers.
type Answer struct {
	Err error
	// MessageID is the request's message id.
	MessageID   string
	Ack         *controllerpb.ConfigurationCommandAck
	Connections []*controllerpb.ConnectionEntry
	Routes      []*controllerpb.RouteEntry
	// AllRoutesDone is true if the node has set or deleted every route of the command. Ack then lists none.
	AllRoutesDone bool
	// Digest has the checksums that replace the routes over links. It is nil if Routes has those
	// routes.
	Digest *slimcppb.Digest
	// PeerSums has checksums for comparing the routes between the nodes of a group: one of the names
	// that the node offers its peers, and one of the names that it routes to each peer. It is set if
	// Call.PeerSeed was.
	PeerSums *slimcppb.PeerSums
	// Recall is the sidecar's summary of the routes that its node has listed or acknowledged (protocol
	// H10). It answers Call.Recall, and is nil if the node has no sidecar with a ledger.
	Recall *slimcppb.Recall
}

// Call sends a request to a node and returns at once. done is called exactly
// once, from another goroutine, with the answer or one of ErrNoSession (which may
// be an ErrSessionDenied), ErrStaleTerm, ErrQueueFull, ErrTooLarge, ErrTimeout, ErrStreamEnded and
// ErrAnswerTooLarge. Calls of one session reach the node in their order.
func (s *Service) Call(call Call, done func(Answer)) {
	message := call.message()
	if err := s.enqueueCall(call, message, done); err != nil {
		s.stats.callsFailed.Add(1)
		go done(Answer{Err: err, MessageID: message.GetMessageId()})
	}
}

// enqueueCall queues the request, or returns why it did not. The term check and the queueing are under one
// lock, so that no call of an older leader follows one of a newer.
func (s *Service) enqueueCall(call Call, message *controllerpb.ControlMessage, done func(Answer)) error {
	if proto.Size(message) > MaxMessageBytes {
		return ErrTooLarge
	}
	var reader *brief.Reader
	if call.Brief {
		reader = brief.NewReader(call.Encoded, call.Digest)
		reader.SumPeers(call.PeerSeed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkTerm(call.Term); err != nil {
		return err
	}
	st, ok := s.callableSessions[call.Session]
	if !ok || st.registration.nodeID != call.NodeID {
		if s.deniesLocked(call.Session) {
			return ErrSessionDenied
		}
		return ErrNoSession
	}
	st.calledSinceNewLink.Store(true)
	st.sidecar.requestRecall(call, message.GetConnectionListRequest())
	timeout := cmp.Or(call.Timeout, DefaultCallTimeout)
	return st.sendRequest(message, request{
		timeout: timeout, done: st.burst.observeCallAnswer(call, done), onLate: call.Late, onSilent: call.Silent,
		brief: reader, sidecarSendsChecksums: st.sidecar.requestChecksums(call, message.GetRouteListRequest()),
		mayGetShortAck: st.sidecar.requestShortAck(call, message),
	})
}

// checkTerm returns ErrStaleTerm for a term below the highest seen, which fences off an older leader
// (protocol C14). s.mu is held.
func (s *Service) checkTerm(term uint64) error {
	s.leaderTerm = max(s.leaderTerm, s.store.View().LeaderTerm())
	if term < s.leaderTerm {
		return ErrStaleTerm
	}
	s.leaderTerm = term
	return nil
}

func (c *Call) message() *controllerpb.ControlMessage {
	message := &controllerpb.ControlMessage{MessageId: uuid.NewString()}
	switch {
	case c.ListConnections:
		message.Payload = &controllerpb.ControlMessage_ConnectionListRequest{ConnectionListRequest: &controllerpb.ConnectionListRequest{}}
	case c.ListRoutes:
		message.Payload = &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: &controllerpb.RouteListRequest{}}
	case c.Command == nil:
		command := &controllerpb.ConfigurationCommand{}
		command.ProtoReflect().SetUnknown(c.Encoded) // Pass the encoded command as unknown fields, which the encoder copies unchanged.
		message.Payload = &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command}
	default:
		message.Payload = &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: c.Command}
	}
	return message
}

// End ends the stream of a session, for instance of a node that was evicted
// (protocol D5). With notify the node is sent an empty full state first and has
// 5 s to confirm it. done is called once, from another goroutine, when the
// stream has ended or is not here, or with ErrStaleTerm if nothing was done. The
// session is not registered again.
func (s *Service) End(term uint64, session fsm.SessionName, notify bool, done func(error)) {
	s.mu.Lock()
	err := s.checkTerm(term)
	st, ok := s.callableSessions[session]
	s.mu.Unlock()
	if err != nil || !ok {
		go done(err)
		return
	}
	go func() {
		st.evict(notify)
		done(nil)
	}()
}
