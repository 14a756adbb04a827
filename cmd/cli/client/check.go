package client

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

var (
	// ErrDryRun is what Submit returns in place of an answer, after a dry run that the replica has answered.
	ErrDryRun = errors.New("it is a dry run")
	// ErrNoCheck refuses a change through a replica that cannot tell what it would do.
	ErrNoCheck = status.Error(codes.FailedPrecondition,
		"the replica is too old to check what this would do: ask an upgraded one, or wait until all are; only a forced change needs no check")
)

// Check has the options with which Submit has a replica check a change, and the replica's answer.
type Check struct {
	Force, DryRun bool
	// IsOptional is true if the command only adds something, or is urgent. It then goes on without the check, as a
	// forced one does, if no replica has it.
	IsOptional bool
	// Answer is nil until a replica has checked the change.
	Answer *slimcppb.ChangeResponse
	// hasMetOldReplica is true once a replica has lacked the check.
	hasMetOldReplica bool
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

// run makes a call through the check, at one replica after the other. If none has the check and the command can do
// without, it makes the call again as it is.
func (k *Check) run(call func(...grpc.DialOption) error) error {
	if k == nil {
		return call()
	}
	err := call(grpc.WithChainUnaryInterceptor(k.intercept))
	isUnanswered := errors.Is(err, ErrNoCheck) || status.Code(err) == codes.Unavailable && exit.Code(err) != exit.UnknownOutcome
	canDoWithout := !k.DryRun && (k.Force || k.IsOptional)
	if k.hasMetOldReplica && isUnanswered && canDoWithout {
		return call()
	}
	return err
}

// FetchChecked is Fetch from a replica that has the check, if there is one. isChecked says whether there was.
func (c *Client) FetchChecked[Request, Response any](
	command *cobra.Command, action string, request *Request, call UnaryMethod[Request, Response],
) (answer *Response, isChecked bool, err error) {
	check := &Check{IsOptional: true}
	err = check.run(func(options ...grpc.DialOption) error {
		return c.Connect(command, 0, action, func(ctx context.Context, api API) (err error) {
			answer, err = call(api, ctx, request)
			return err
		}, options...)
	})
	return answer, check.Answer != nil, err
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
	case LacksCheck(err):
		k.hasMetOldReplica = true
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
	service := slimcppb.ChangeService_ServiceDesc.ServiceName
	return status.Code(err) == codes.Unimplemented && dial.ReadCallFailure(err).UnknownService == service
}
