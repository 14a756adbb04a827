package northbound

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// leaderTimeout bounds the wait for a leader, readTimeout like.
	leaderTimeout = readTimeout
	// leaderPollInterval is how often a call that waits for one looks again.
	leaderPollInterval = 50 * time.Millisecond
	// leaderKey is in the headers of every answer on the cluster port: with it,
	// what failed was answered, and did not break on the way.
	leaderKey = "slimcp-answered-by"
)

// Leader finds the replica that leads.
type Leader interface {
	ReplicaID() string
	// Leadership reports whether this replica leads, and in which term.
	Leadership() (leading bool, term uint64)
	// LeaderConn returns the connection to the cluster port of the replica that
	// leads. It returns cluster.ErrNoLeader if nobody leads or this replica does.
	// Bulk transfers have a connection of their own.
	LeaderConn(bulk bool) (conn *grpc.ClientConn, leaderID string, err error)
}

// atLeader answers a call that only the leader can answer: here, or by one hop to
// the leader under the same method name. Errors carry a gRPC status.
func atLeader[Response any](
	ctx context.Context, s *Service, method string, request proto.Message, local func(context.Context) (*Response, error),
) (*Response, error) {
	conn, err := s.leaderConn(ctx, false)
	if err != nil {
		return nil, s.statusOf(err)
	}
	if conn == nil {
		s.sayWhoAnswers(ctx)
		return local(ctx)
	}
	return invokeLeader[Response](ctx, conn, method, request)
}

// invokeLeader passes a call on whose answer is one message.
func invokeLeader[Response any](ctx context.Context, conn *grpc.ClientConn, method string, request proto.Message) (*Response, error) {
	response := new(Response)
	var headers metadata.MD
	if err := conn.Invoke(onBehalf(ctx), method, request, response, grpc.Header(&headers)); err != nil {
		return nil, fromLeader(err, headers)
	}
	passIndexOn(ctx, headers)
	return response, nil
}

// passIndexOn tells the caller of which index the leader's answer is.
func passIndexOn(ctx context.Context, headers metadata.MD) {
	if index := headers.Get(IndexKey); len(index) > 0 {
		_ = grpc.SetHeader(ctx, metadata.Pairs(IndexKey, index[0]))
	}
}

// leaderConn returns the connection to the leader, nil if the call is to be
// answered here: this replica leads, or another one took it for the leader, and a
// call travels one hop only. It waits for a leader a while.
func (s *Service) leaderConn(ctx context.Context, bulk bool) (*grpc.ClientConn, error) {
	if s.cluster == nil || fromReplica(ctx) {
		return nil, nil
	}
	patient, cancel := context.WithTimeout(ctx, timeout(ctx, leaderTimeout))
	defer cancel()
	patient, stop := s.whileQuorum(patient)
	defer stop()
	for {
		if leading, _ := s.cluster.Leadership(); leading {
			return nil, nil
		}
		conn, _, err := s.cluster.LeaderConn(bulk)
		if err == nil {
			err = cluster.WaitConnected(patient, conn)
		}
		if err == nil {
			return conn, nil
		}
		if !sleep.For(patient, leaderPollInterval) {
			return nil, cmp.Or(ctx.Err(), quorumLost(patient, err))
		}
	}
}

// sayWhoAnswers marks an answer to another replica.
func (s *Service) sayWhoAnswers(ctx context.Context) {
	if s.cluster != nil && fromReplica(ctx) {
		_ = grpc.SetHeader(ctx, metadata.Pairs(leaderKey, s.cluster.ReplicaID()))
	}
}

// unansweredByLeader is a call that broke on the way to the leader or back.
type unansweredByLeader struct{ cause error }

func (e *unansweredByLeader) Error() string { return "the leader did not answer: " + e.cause.Error() }
func (e *unansweredByLeader) Unwrap() error { return e.cause }

// GRPCStatus makes it a status of its own.
func (e *unansweredByLeader) GRPCStatus() *status.Status {
	return status.New(status.Code(e.cause), statusText("the leader did not answer: "+status.Convert(e.cause).Message()))
}

// fromLeader returns the leader's error as it is, and tells it from none. A call for which
// the leader has no memory is refused before it is read: it surely had no effect.
func fromLeader(err error, headers metadata.MD) error {
	if len(headers.Get(leaderKey)) == 0 && status.Code(err) != codes.ResourceExhausted {
		return &unansweredByLeader{cause: err}
	}
	return err
}

// unknownAtLeader is what a caller gets whose change broke on the way.
func unknownAtLeader(broken error) error {
	return status.Error(codes.Aborted, statusText((&cluster.UnknownOutcomeError{Cause: broken}).Error()))
}

// changeAtLeader is atLeader for a change, of which it leaves one line in the log
// of the replica that was asked. A change that broke on the way has an unknown
// outcome.
func changeAtLeader[Response any](
	ctx context.Context, s *Service, action string, subject []any, method string, request proto.Message,
	local func(context.Context) (*Response, error),
) (*Response, error) {
	response, err := atLeader(ctx, s, method, request, local)
	if broken, ok := errors.AsType[*unansweredByLeader](err); ok {
		err = unknownAtLeader(broken)
	}
	if !fromReplica(ctx) {
		s.auditOf(ctx, action, subject, err)
	}
	return response, err
}
