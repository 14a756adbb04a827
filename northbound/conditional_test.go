package northbound

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// overtaken is a proposer whose commands reach the log after another change.
type overtaken struct {
	Proposer
	change func()
}

func (p overtaken) ProposeNow(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	p.change()
	return p.Proposer.ProposeNow(ctx, command)
}

func tenantRule(tenant string) *slimcppb.NameRule {
	return &slimcppb.NameRule{Match: tenant + "/*/*", Announce: groupList("a")}
}

func TestConditionalApplyThatIsOvertakenIsRefused(t *testing.T) {
	f := newFleetOfSchema(t, fsm.SchemaVersion, mesh())
	options := f.options()
	options.Proposer = overtaken{options.Proposer, func() { f.setRules(false, tenantRule("first")) }}
	request := &slimcppb.ApplyFleetConfigRequest{Config: ruled(false, tenantRule("second")), IfIndex: f.view().FleetRevision(), Force: true}
	if _, err := NewService(options).ApplyFleetConfig(handlerContext(), request); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("the answer is %v, and the rules are %v", err, f.view().Fleet().GetNames())
	}
}

func TestOnlyTheServiceChecksTheIndexBeforeSchema6(t *testing.T) {
	f := newFleetOfSchema(t, fsm.FlowSchema, mesh())
	request := &slimcppb.ApplyFleetConfigRequest{Config: ruled(false, tenantRule("second")), IfIndex: f.view().FleetRevision(), Force: true}
	f.setRules(false, tenantRule("first"))
	if _, err := NewService(f.options()).ApplyFleetConfig(handlerContext(), request); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("the service says %v", err)
	}
	// A replica of the version before ignores the index, and must compute the same state.
	set := &slimcppb.SetFleetConfig{Config: request.GetConfig(), IfIndex: request.GetIfIndex()}
	if err := f.try(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: set}}).Err; err != nil {
		t.Errorf("the log says %v", err)
	}
}
