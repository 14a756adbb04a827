package northbound

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// packedMethod is a method of Service that takes its request packed.
type packedMethod func(*Service, context.Context, *anypb.Any) (proto.Message, error)

// checkedMethods are the methods that Change can call. changeOf must know the command of each that has one.
var checkedMethods = map[string]packedMethod{
	controlplanepb.ControlPlaneService_AddSegment_FullMethodName:         packed((*Service).AddSegment),
	controlplanepb.ControlPlaneService_RemoveSegment_FullMethodName:      packed((*Service).RemoveSegment),
	controlplanepb.ControlPlaneService_AddTopologyLink_FullMethodName:    packed((*Service).AddTopologyLink),
	controlplanepb.ControlPlaneService_RemoveTopologyLink_FullMethodName: packed((*Service).RemoveTopologyLink),
	slimcppb.ClusterService_ApplyFleetConfig_FullMethodName:              packed((*Service).ApplyFleetConfig),
	slimcppb.ClusterService_PreviewFleetConfig_FullMethodName:            packed((*Service).PreviewFleetConfig),
	slimcppb.FleetService_ForgetNode_FullMethodName:                      packed((*Service).ForgetNode),
	slimcppb.FleetService_ForgetGroup_FullMethodName:                     packed((*Service).ForgetGroup),
	slimcppb.SiteService_SetSecret_FullMethodName:                        packed((*Service).SetSecret),
	slimcppb.SiteService_RemoveSecret_FullMethodName:                     packed((*Service).RemoveSecret),
	slimcppb.SiteService_Evict_FullMethodName:                            packed((*Service).Evict),
	slimcppb.SiteService_Invite_FullMethodName:                           packed((*Service).Invite),
}

func packed[Request, Response proto.Message](method func(*Service, context.Context, Request) (Response, error)) packedMethod {
	return func(s *Service, ctx context.Context, given *anypb.Any) (proto.Message, error) {
		var none Request
		request := none.ProtoReflect().New().Interface().(Request)
		if err := given.UnmarshalTo(request); err != nil {
			return nil, s.grpcStatusOf(argumentError("request: accepted is a valid %s", proto.MessageName(request)))
		}
		return method(s, ctx, request)
	}
}

// Change makes another call with the check, and returns its effects with its response.
func (s *Service) Change(ctx context.Context, request *slimcppb.ChangeRequest) (*slimcppb.ChangeResponse, error) {
	name := request.GetMethod()
	method, ok := checkedMethods[name]
	if !ok {
		return nil, s.grpcStatusOf(argumentError("method %q changes neither the topology, nor the rules, nor the secrets", shortenValue(name)))
	}
	if from, ok := caller.FromContext(ctx); ok {
		if err := s.checkRole(ctx, from, name, NeededRole(name)); err != nil {
			return nil, err
		}
	}
	call := &checkedCall{request: request}
	answer, err := method(s, context.WithValue(ctx, checkedCallKey{}, call), request.GetRequest())
	response := &slimcppb.ChangeResponse{Effects: call.effects, Changed: call.changesState}
	switch {
	case errors.Is(err, errDryRun):
		return response, nil
	case err != nil:
		return nil, err
	}
	if response.Response, err = anypb.New(answer); err != nil {
		return nil, s.grpcStatusOf(err)
	}
	return response, nil
}

// Restore is RestoreSnapshot under a name that a replica without the check does not know.
func (s *Service) Restore(call restoreStream) error { return s.RestoreSnapshot(call) }

// checkedCall carries the options of Change to the check, and the check's results back. A nil checkedCall
// stands for a method that was called directly.
type checkedCall struct {
	request      *slimcppb.ChangeRequest
	effects      []*slimcppb.Effect
	changesState bool
}

type checkedCallKey struct{}

func checkedCallOf(ctx context.Context) *checkedCall {
	call, _ := ctx.Value(checkedCallKey{}).(*checkedCall)
	return call
}

func (c *checkedCall) isForced() bool { return c != nil && c.request.GetForce() }
func (c *checkedCall) isDryRun() bool { return c != nil && c.request.GetDryRun() }
