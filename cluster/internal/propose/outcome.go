package propose

import (
	"errors"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// proposalErrors maps the errors of a proposal to their protobuf codes, one to one. The first match is used.
var proposalErrors = []struct {
	err  error
	code slimcppb.ProposalError
}{
	{errs.ErrUnknownOutcome, slimcppb.ProposalError_PROPOSAL_ERROR_UNKNOWN},
	{errs.ErrNotLeader, slimcppb.ProposalError_PROPOSAL_ERROR_NOT_LEADER},
	{errs.ErrNoLeader, slimcppb.ProposalError_PROPOSAL_ERROR_NO_LEADER},
	{errs.ErrOverloaded, slimcppb.ProposalError_PROPOSAL_ERROR_OVERLOADED},
	{errs.ErrTooLarge, slimcppb.ProposalError_PROPOSAL_ERROR_TOO_LARGE},
	{errs.ErrInvalidCommand, slimcppb.ProposalError_PROPOSAL_ERROR_INVALID},
	{errs.ErrShutdown, slimcppb.ProposalError_PROPOSAL_ERROR_SHUTDOWN},
}

func (o outcome) toProto() *slimcppb.Outcome {
	if o.err == nil {
		message := &slimcppb.Outcome{
			Index: o.result.Index, NodeId: o.result.NodeID, Epoch: o.result.Epoch, LinkId: o.result.LinkID,
			Repeated: o.result.Repeated,
		}
		if o.result.Err != nil {
			message.Refusal, message.Message = fsm.ErrorName(o.result.Err), o.result.Err.Error()
		}
		return message
	}
	for _, known := range proposalErrors {
		if errors.Is(o.err, known.err) {
			return &slimcppb.Outcome{Error: known.code, Message: o.err.Error()}
		}
	}
	return &slimcppb.Outcome{Error: slimcppb.ProposalError_PROPOSAL_ERROR_UNKNOWN, Message: o.err.Error()}
}

func outcomeFromProto(message *slimcppb.Outcome) outcome {
	text := peer.ShortenLines(message.GetMessage())
	if message.GetError() == slimcppb.ProposalError_PROPOSAL_ERROR_NONE {
		result := fsm.Result{
			Index: message.GetIndex(), NodeID: peer.Shorten(message.GetNodeId()), Epoch: message.GetEpoch(), LinkID: peer.Shorten(message.GetLinkId()),
			Repeated: message.GetRepeated(),
		}
		if message.GetRefusal() != "" {
			result.Err = fsm.NamedError(peer.Shorten(message.GetRefusal()), text)
		}
		return outcome{result: result}
	}
	for _, known := range proposalErrors {
		if known.code == message.GetError() && known.code != slimcppb.ProposalError_PROPOSAL_ERROR_UNKNOWN {
			return outcome{err: errs.FromRemote(text, known.err)}
		}
	}
	return outcome{err: &errs.UnknownOutcomeError{Cause: errors.New(text)}}
}
