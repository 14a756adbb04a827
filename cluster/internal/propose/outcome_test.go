package propose

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// What a leader answers to a proposal is bounded before it is kept or shown.
func TestOutcomesOfLeadersAreBounded(t *testing.T) {
	long := "\x1b[2J" + strings.Repeat("x", 1<<20)
	out := outcomeFromProto(&slimcppb.Outcome{NodeId: long, LinkId: long, Refusal: fsm.ErrorName(fsm.ErrInvalid), Message: long})
	unknown := outcomeFromProto(&slimcppb.Outcome{Error: slimcppb.ProposalError_PROPOSAL_ERROR_UNKNOWN, Message: long})
	refused := outcomeFromProto(&slimcppb.Outcome{Error: slimcppb.ProposalError_PROPOSAL_ERROR_OVERLOADED, Message: long})
	for _, text := range []string{out.result.NodeID, out.result.LinkID, out.result.Err.Error(), unknown.err.Error(), refused.err.Error()} {
		if len(text) > 10<<10 || strings.Contains(text, "\x1b") {
			t.Errorf("%d bytes are kept: %.20q", len(text), text)
		}
	}
}
