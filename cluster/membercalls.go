package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
)

// answeredHeader is a gRPC header that a member sets when it handles a request to join or to leave. It
// shows that an error comes from the member's handler, and not from a broken connection.
const answeredHeader = "slimcp-member-answered"

// setAnsweredHeader adds answeredHeader to this replica's response.
func (s replicaService) setAnsweredHeader(ctx context.Context) {
	_ = grpc.SetHeader(ctx, metadata.Pairs(answeredHeader, s.raft.ownID))
}

// callMember makes a membership call over a connection, and converts its gRPC status back to the
// handler's error. If it cannot connect, it returns ErrNoLeader, since the call certainly had no
// effect.
func callMember(ctx context.Context, conn *grpc.ClientConn, call func(grpc.CallOption) error) error {
	if err := WaitConnected(ctx, conn); err != nil {
		return fmt.Errorf("%w: %s cannot be reached", ErrNoLeader, strings.TrimPrefix(conn.Target(), "passthrough:///"))
	}
	var headers metadata.MD
	if err := call(grpc.Header(&headers)); err != nil {
		return membershipErrorFromStatus(err, len(headers.Get(answeredHeader)) > 0)
	}
	return nil
}

// membershipErrors maps the errors of membership changes to gRPC codes. The first match is used.
var membershipErrors = []struct {
	err  error
	code codes.Code
}{
	{ErrDuplicate, codes.AlreadyExists},
	{ErrMembership, codes.FailedPrecondition},
	{ErrUnknownReplica, codes.NotFound},
	{ErrUnknownOutcome, codes.Aborted},
	{ErrNoLeader, codes.Unavailable},
	{ErrNotLeader, codes.Unavailable},
	{ErrShutdown, codes.Unavailable},
	{context.DeadlineExceeded, codes.DeadlineExceeded},
	{context.Canceled, codes.Canceled},
}

func membershipErrorToStatus(err error) error {
	for _, known := range membershipErrors {
		if errors.Is(err, known.err) {
			return status.Error(known.code, err.Error())
		}
	}
	return status.Error(codes.Internal, err.Error())
}

// membershipErrorFromStatus is the inverse of membershipErrorToStatus. A transport failure, and any
// error that is not certainly a refusal, becomes an UnknownOutcomeError.
func membershipErrorFromStatus(err error, answered bool) error {
	text := status.Convert(err).Message()
	switch code := status.Code(err); {
	case code == codes.FailedPrecondition:
		return errs.FromRemote(text, ErrMembership)
	case code == codes.PermissionDenied, code == codes.Unimplemented, code == codes.InvalidArgument: // rejected before the change was attempted
		return refusef("%s", text)
	case code == codes.AlreadyExists:
		return errs.FromRemote(text, ErrDuplicate)
	case code == codes.NotFound:
		return errs.FromRemote(text, ErrUnknownReplica)
	case code == codes.Unavailable && answered:
		return errs.FromRemote(text, ErrNoLeader)
	case code == codes.Aborted && answered:
		return errs.FromRemote(text, ErrUnknownOutcome)
	}
	return &UnknownOutcomeError{Cause: err}
}
