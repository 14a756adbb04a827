package northbound

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster/parts"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxNodeIDBytes is more than the id of a node can have.
	maxNodeIDBytes = 4 << 10
	// remoteListTimeout bounds a list that comes from the leader: the node's answer, the
	// wait for memory, and its parts.
	remoteListTimeout = listTimeout + 2*parts.Timeout
)

// nodeLists answers what operators ask other replicas about nodes.
type nodeLists struct {
	slimcppb.UnimplementedNodeListServiceServer
	service *Service
}

// NodeList implements slimcppb.NodeListServiceServer.
func (l nodeLists) NodeList(request *slimcppb.NodeListRequest, stream grpc.ServerStreamingServer[slimcppb.Part]) error {
	s, ctx := l.service, stream.Context()
	s.sayWhoAnswers(ctx)
	list, err := s.listOf(ctx, request)
	if err != nil {
		return err
	}
	if size := proto.Size(list); size > maxAnswerBytes {
		return status.Errorf(codes.ResourceExhausted, "the list has %d bytes, at most %d are sent", size, maxAnswerBytes)
	}
	pieces, err := parts.Of(list)
	if err != nil {
		return err
	}
	for part := range pieces {
		if err := stream.Send(part); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) listOf(ctx context.Context, request *slimcppb.NodeListRequest) (proto.Message, error) {
	node := &controlplanepb.Node{Id: request.GetNodeId()}
	if request.GetRoutes() {
		return s.listNodeRoutes(ctx, node)
	}
	return s.listConnections(ctx, node)
}

// listAtLeader answers a question about a node: here, or by one hop to the leader, from
// which the answer comes in parts. Memory for it is taken before it is read. The leader's answer is
// masked here too, since a leader before 0.5.0 passes the node's credentials on.
func listAtLeader[Response any, Pointer interface {
	*Response
	proto.Message
}](
	ctx context.Context, s *Service, method string, node *controlplanepb.Node, routes bool,
	local func(context.Context, *controlplanepb.Node) (Pointer, error), mask func(Pointer),
) (Pointer, error) {
	if len(node.GetId()) > maxNodeIDBytes { // no node has it, and the leader does not take it
		return local(ctx, node)
	}
	conn, err := s.leaderConn(ctx, true)
	if err != nil {
		return nil, s.statusOf(err)
	}
	if conn == nil {
		s.sayWhoAnswers(ctx)
		return local(ctx, node)
	}
	ctx, cancel := context.WithTimeout(ctx, remoteListTimeout)
	defer cancel()
	response := Pointer(new(Response))
	headers, err := s.receiveList(ctx, conn, &slimcppb.NodeListRequest{NodeId: node.GetId(), Routes: routes}, response)
	if status.Code(err) == codes.Unimplemented { // an older leader answers in one message
		whole, err := wholeFromLeader[Response](ctx, s, conn, method, node)
		if err != nil {
			return nil, err
		}
		mask(whole)
		return whole, nil
	}
	if err != nil {
		return nil, fromLeader(err, headers)
	}
	passIndexOn(ctx, headers)
	mask(response)
	return response, nil
}

// receiveList asks the leader, and puts its answer together.
func (s *Service) receiveList(ctx context.Context, conn *grpc.ClientConn, request *slimcppb.NodeListRequest, response proto.Message) (metadata.MD, error) {
	ctx, cancel := context.WithCancelCause(onBehalf(ctx))
	defer cancel(nil)
	stream, err := slimcppb.NewNodeListServiceClient(conn).NodeList(ctx, request)
	if err != nil {
		return nil, err
	}
	assembly := parts.NewAssembly(s.memory, maxAnswerBytes, func() { cancel(parts.ErrSlow) })
	defer assembly.Close()
	for complete := false; !complete; {
		part, err := stream.Recv()
		if err == nil {
			complete, err = assembly.Add(ctx, part, response)
		} else if errors.Is(context.Cause(ctx), parts.ErrSlow) || errors.Is(err, io.EOF) {
			err = parts.ErrSlow
		}
		if err != nil {
			headers, _ := stream.Header()
			if _, ok := status.FromError(err); !ok {
				return nil, status.Error(codes.Unavailable, err.Error())
			}
			return headers, err
		}
	}
	return stream.Header()
}

// wholeFromLeader asks a leader of an older version. Memory for the longest answer is
// taken.
func wholeFromLeader[Response any](ctx context.Context, s *Service, conn *grpc.ClientConn, method string, node *controlplanepb.Node) (*Response, error) {
	release, err := s.memory.Acquire(ctx, maxAnswerBytes)
	if err != nil {
		return nil, s.statusOf(err)
	}
	defer release()
	return invokeLeader[Response](ctx, conn, method, node)
}
