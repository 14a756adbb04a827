package client

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

var (
	// ErrDryRun is what Submit returns in place of an answer, after a dry run that the replica has answered.
	ErrDryRun = errors.New("it is a dry run")
	// ErrNoCheck refuses a change through a replica that cannot tell what it would do.
	ErrNoCheck = status.Error(codes.FailedPrecondition,
		"the replica is too old to check what this would do: ask an upgraded one, or wait until all are; --force makes the change unchecked")
)

// Check has the options with which Submit has a replica check a change, and the replica's answer.
type Check struct {
	Force, DryRun bool
	// IsNeverRefused is true if no effect of the command needs force. A replica without the check may then make the change.
	IsNeverRefused bool
	// Answer is nil until a replica has checked the change.
	Answer *slimcppb.ChangeResponse
}

// CheckChanges makes Submit send each change through the check.
func (c *Client) CheckChanges(check *Check) { c.check = check }

// Effects returns what the command's change has done, as far as a replica has checked it.
func (c *Client) Effects() []*slimcppb.Effect {
	if c.check == nil {
		return nil
	}
	return c.check.Answer.GetEffects()
}

// intercept is a gRPC interceptor that wraps a call in a call of Change.
func (k *Check) intercept(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	packed, err := anypb.New(request.(proto.Message))
	if err != nil {
		return err
	}
	change, answer := &slimcppb.ChangeRequest{Method: method, Request: packed, Force: k.Force, DryRun: k.DryRun}, &slimcppb.ChangeResponse{}
	err = invoke(ctx, slimcppb.ChangeService_Change_FullMethodName, change, answer, conn, options...)
	switch {
	case LacksCheck(err) && !k.DryRun && (k.Force || k.IsNeverRefused):
		return invoke(ctx, method, request, reply, conn, options...)
	case LacksCheck(err):
		return ErrNoCheck
	case err != nil:
		return err
	}
	if k.Answer = answer; k.DryRun {
		return nil
	}
	return answer.GetResponse().UnmarshalTo(reply.(proto.Message))
}

// LacksCheck reports whether a call has failed because a replica does not know the service that checks changes.
func LacksCheck(err error) bool {
	return status.Code(err) == codes.Unimplemented && dial.ReadCallFailure(err).UnknownService == slimcppb.ChangeService_ServiceDesc.ServiceName
}
