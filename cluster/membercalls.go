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

// answeredKey is in the headers of a member's answer to a call about the
// membership: with it, what failed was answered, and did not break on the way.
const answeredKey = "slimcp-member-answered"

// sayAnswered marks the answer of this replica.
func (s service) sayAnswered(ctx context.Context) {
	_ = grpc.SetHeader(ctx, metadata.Pairs(answeredKey, s.raft.ownID))
}

// callMember makes a call about the membership over a connection, and returns its
// error as it was at the other end. What was not sent surely had no effect.
func callMember(ctx context.Context, conn *grpc.ClientConn, call func(grpc.CallOption) error) error {
	if err := WaitConnected(ctx, conn); err != nil {
		return fmt.Errorf("%w: %s cannot be reached", ErrNoLeader, strings.TrimPrefix(conn.Target(), "passthrough:///"))
	}
	var headers metadata.MD
	if err := call(grpc.Header(&headers)); err != nil {
		return membershipError(err, len(headers.Get(answeredKey)) > 0)
	}
	return nil
}

// membershipErrors maps the errors of membership changes to the wire. The first
// match counts.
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

func membershipStatus(err error) error {
	for _, known := range membershipErrors {
		if errors.Is(err, known.err) {
			return status.Error(known.code, err.Error())
		}
	}
	return status.Error(codes.Internal, err.Error())
}

// membershipError is the reverse of membershipStatus. What broke on the way, and
// what is not surely a refusal, has an unknown outcome.
func membershipError(err error, answered bool) error {
	text := status.Convert(err).Message()
	switch code := status.Code(err); {
	case code == codes.FailedPrecondition:
		return errs.Remote(text, ErrMembership)
	case code == codes.PermissionDenied, code == codes.Unimplemented, code == codes.InvalidArgument: // it never came to the change
		return fmt.Errorf("%w: %s", ErrMembership, text)
	case code == codes.AlreadyExists:
		return errs.Remote(text, ErrDuplicate)
	case code == codes.NotFound:
		return errs.Remote(text, ErrUnknownReplica)
	case code == codes.Unavailable && answered:
		return errs.Remote(text, ErrNoLeader)
	case code == codes.Aborted && answered:
		return errs.Remote(text, ErrUnknownOutcome)
	}
	return &UnknownOutcomeError{Cause: err}
}
