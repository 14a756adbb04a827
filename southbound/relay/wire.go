package relay

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

// callErrors maps between the errors of calls and their wire codes. The first match counts.
var callErrors = []struct {
	err  error
	code slimcppb.CallError
}{
	{southbound.ErrSessionDenied, slimcppb.CallError_CALL_ERROR_DENIED},
	{southbound.ErrNoSession, slimcppb.CallError_CALL_ERROR_NO_SESSION},
	{southbound.ErrStreamEnded, slimcppb.CallError_CALL_ERROR_STREAM_ENDED},
	{southbound.ErrTimeout, slimcppb.CallError_CALL_ERROR_TIMEOUT},
	{southbound.ErrQueueFull, slimcppb.CallError_CALL_ERROR_QUEUE_FULL},
	{southbound.ErrStaleTerm, slimcppb.CallError_CALL_ERROR_STALE_TERM},
	{southbound.ErrTooLarge, slimcppb.CallError_CALL_ERROR_TOO_LARGE},
	{southbound.ErrAnswerTooLarge, slimcppb.CallError_CALL_ERROR_ANSWER_TOO_LARGE},
	{southbound.ErrUnreachable, slimcppb.CallError_CALL_ERROR_UNREACHABLE},
}

// callErrorToProto returns the wire code of a call's error. An error that is not in callErrors gets the
// code of ErrStreamEnded, since the state of the node's stream is unknown.
func callErrorToProto(err error) slimcppb.CallError {
	if err == nil {
		return slimcppb.CallError_CALL_ERROR_NONE
	}
	for _, row := range callErrors {
		if errors.Is(err, row.err) {
			return row.code
		}
	}
	return slimcppb.CallError_CALL_ERROR_STREAM_ENDED
}

func callErrorFromProto(code slimcppb.CallError) error {
	if code == slimcppb.CallError_CALL_ERROR_NONE {
		return nil
	}
	for _, row := range callErrors {
		if code == row.code {
			return row.err
		}
	}
	return fmt.Errorf("%w: unknown error %d of another replica", southbound.ErrStreamEnded, code)
}

// callKindOf returns the wire CallKind of a call.
func callKindOf(call southbound.Call) slimcppb.CallKind {
	switch {
	case call.ListConnections:
		return slimcppb.CallKind_CALL_KIND_LIST_CONNECTIONS
	case call.ListRoutes:
		return slimcppb.CallKind_CALL_KIND_LIST_ROUTES
	}
	return slimcppb.CallKind_CALL_KIND_COMMAND
}

func callToProto(call southbound.Call) (message *slimcppb.RelayCall, err error) {
	if call.Command != nil {
		call.Encoded, err = proto.Marshal(call.Command)
	}
	return &slimcppb.RelayCall{
		Kind: callKindOf(call), Term: call.Term, NodeId: call.NodeID, Session: call.Session.Proto(),
		TimeoutMs: call.Timeout.Milliseconds(), Command: call.Encoded, TellSilence: call.Silent != nil,
		Brief: call.Brief, Digest: call.Digest, PeerSeed: call.PeerSeed, Recall: call.Recall, RouteAcks: call.RouteAcks,
	}, err
}

// callFromProto decodes a call that the leader has relayed.
func callFromProto(message *slimcppb.RelayCall) southbound.Call {
	call := southbound.Call{
		NodeID: message.GetNodeId(), Session: sessionFromProto(message.GetSession()), Term: message.GetTerm(),
		Timeout: time.Duration(message.GetTimeoutMs()) * time.Millisecond, Brief: message.GetBrief(), Digest: message.GetDigest(),
		PeerSeed: message.GetPeerSeed(), Recall: message.GetRecall(), RouteAcks: message.GetRouteAcks(),
	}
	switch message.GetKind() {
	case slimcppb.CallKind_CALL_KIND_LIST_CONNECTIONS:
		call.ListConnections = true
	case slimcppb.CallKind_CALL_KIND_LIST_ROUTES:
		call.ListRoutes = true
	default:
		call.Encoded = message.GetCommand()
	}
	return call
}

func answerToProto(answer southbound.Answer, id uint64) *slimcppb.RelayAnswer {
	return &slimcppb.RelayAnswer{
		CallId: id, Error: callErrorToProto(answer.Err), MessageId: answer.MessageID,
		Ack: answer.Ack, Connections: answer.Connections, Routes: answer.Routes,
		AllRoutesDone: answer.AllRoutesDone, Digest: answer.Digest, PeerSums: answer.PeerSums, Recall: answer.Recall,
	}
}

func answerFromProto(message *slimcppb.RelayAnswer) southbound.Answer {
	answer := southbound.Answer{Err: callErrorFromProto(message.GetError()), MessageID: message.GetMessageId()}
	if answer.Err == nil {
		answer.Ack, answer.AllRoutesDone, answer.Digest = message.GetAck(), message.GetAllRoutesDone(), message.GetDigest()
		answer.Connections, answer.Routes, answer.PeerSums = message.GetConnections(), message.GetRoutes(), message.GetPeerSums()
		answer.Recall = message.GetRecall()
	}
	return answer
}

func firstToProto(first *southbound.First) *slimcppb.FirstPush {
	if first == nil {
		return nil
	}
	push := &slimcppb.FirstPush{MessageId: first.MessageID, Index: first.Index, Command: first.Command != nil}
	for _, link := range first.Links {
		push.Links = append(push.Links, &slimcppb.PushedLink{
			LinkId: link.ID, SourceRevision: link.SourceRevision, Endpoint: link.Endpoint,
		})
	}
	return push
}

// firstFromProto decodes what the driver needs of another replica's first command. The command's
// content is not transmitted.
func firstFromProto(push *slimcppb.FirstPush, nodeID string) *southbound.First {
	if push == nil {
		return nil
	}
	first := &southbound.First{MessageID: push.GetMessageId(), Index: push.GetIndex()}
	for _, link := range push.GetLinks() {
		first.Links = append(first.Links, &fsm.Link{
			ID: link.GetLinkId(), SourceNode: nodeID, SourceRevision: link.GetSourceRevision(), Endpoint: link.GetEndpoint(),
		})
	}
	if push.GetCommand() {
		first.Command = &controllerpb.ConfigurationCommand{}
	}
	return first
}

func sessionFromProto(message *slimcppb.SessionName) fsm.SessionName {
	return fsm.SessionName{ReplicaID: message.GetReplicaId(), BootID: message.GetBootId(), Counter: message.GetCounter()}
}
