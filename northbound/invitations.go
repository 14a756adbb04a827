package northbound

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/caller"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Anybody can try to redeem, and each try costs a read at the leader. So a host has some calls in
	// flight and some turns a second, and all hosts together have maxRedeeming calls at work.
	maxHostRedeeming, redemptionsPerSecond, maxRedeeming = 16, 5, 64
	// maxRedeemedSecret bounds the secret that a site chooses, in bytes.
	maxRedeemedSecret = 256
)

// Invite opens an invitation (protocol A11).
func (s *Service) Invite(ctx context.Context, request *slimcppb.InviteRequest) (*slimcppb.InviteResponse, error) {
	group, life, id := request.GetGroup(), time.Duration(request.GetLifeNanos()), fsm.InvitationID(request.GetCodeHash())
	response := &slimcppb.InviteResponse{Invitation: &slimcppb.Invitation{
		Id: id, Group: group, State: "OPEN", Replace: request.GetReplace(), ExpiresUnixNanos: s.now().Add(life).UnixNano(),
	}}
	return response, s.changeSite(ctx, mutation{
		action: "invite group", subject: []any{"group", group, "invitation", id, "expires", life, "replace", request.GetReplace()},
		refused: cmp.Or(checkSecretGroup(group), checkPeriod(life)),
		judge: func(view *fsm.View) error {
			if err := view.MayInvite(group, request.GetReplace()); err != nil {
				return adviseOnReplacement(view, group, err)
			}
			response.Evicted = view.Evicted(group, "")
			if s.cannotInvite != "" {
				return refusal(errState, "an invitation needs a southbound listener with TLS and without client_ca, auth or SPIRE: %s", s.cannotInvite)
			}
			response.FileTopology = view.ConfigManaged()
			named := slices.Collect(maps.Keys(fleetdoc.NamedGroups(view.Fleet(), nil)))
			if response.Unlinked = !diagnose.InTopology(view, group) && !view.MayLink(group, named...); response.Unlinked {
				response.Candidates = reachableGroups(view, group)
			}
			return nil
		},
		command: &slimcppb.Command{Payload: &slimcppb.Command_Invite{Invite: &slimcppb.Invite{
			Group: group, CodeHash: request.GetCodeHash(), LifeNanos: int64(life), Replace: request.GetReplace(),
		}}},
	})
}

// adviseOnReplacement completes a refusal that asks for "group allow", as those before schema 7 do.
// The state stores the texts of its errors, so it cannot say this itself.
func adviseOnReplacement(view *fsm.View, group string, refused error) error {
	if needSecrets(view) != nil || !view.Evicted(group, "") || view.MayInvite(group, true) == nil {
		return refused
	}
	return fmt.Errorf(`%w; first drop its secret with "slim-cp group remove", or the evicted machines return`, refused)
}

// reachableGroups returns some groups that a site can dial.
func reachableGroups(view *fsm.View, site string) (groups []string) {
	pairs := diagnose.NewPairs(view)
	for group := range view.Groups() {
		if group.Name != "" && group.Name != site && len(groups) < maxNamed && pairs.CanBeDialled(group.Name) {
			groups = append(groups, group.Name)
		}
	}
	return groups
}

// ListInvitations returns the invitations without their hashes.
func (s *Service) ListInvitations(ctx context.Context, _ *slimcppb.ListInvitationsRequest) (*slimcppb.ListInvitationsResponse, error) {
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	response := &slimcppb.ListInvitationsResponse{}
	for _, invitation := range view.Invitations(s.now()) {
		invitation = proto.CloneOf(invitation)
		invitation.State, invitation.CodeHash = fsm.InvitationState(invitation, s.now()), nil
		response.Invitations = append(response.Invitations, invitation)
	}
	return response, nil
}

// RevokeInvitation closes an open invitation.
func (s *Service) RevokeInvitation(ctx context.Context, request *slimcppb.RevokeInvitationRequest) (*slimcppb.SiteChange, error) {
	id := request.GetId()
	return &slimcppb.SiteChange{}, s.changeSite(ctx, mutation{
		action: "revoke invitation", subject: []any{"invitation", id},
		judge: func(view *fsm.View) error {
			return unlessRepeated(ctx, view, fsm.CheckOpen(view.Invitation(id), s.now()))
		},
		command: &slimcppb.Command{Payload: &slimcppb.Command_Revoke{Revoke: &slimcppb.Revoke{Id: id}}},
	})
}

// RegisterRedeem adds Redeem, and no other call, to the server of a southbound listener.
func (s *Service) RegisterRedeem(server *grpc.Server) {
	service := slimcppb.SiteService_ServiceDesc
	service.Streams = nil
	service.Methods = slices.DeleteFunc(slices.Clone(service.Methods), func(method grpc.MethodDesc) bool { return method.MethodName != "Redeem" })
	calls, turns := budget.NewQuota(maxHostRedeeming), budget.NewRate(redemptionsPerSecond)
	limit := func(ctx context.Context, _ string, receive receiver, handle handler) error {
		release, ok := calls.TryAcquire(budget.Host(ctx))
		defer release()
		if !ok {
			return s.statusOf(errManyCalls)
		}
		if turns.Wait(ctx, budget.Host(ctx), func() {}); ctx.Err() != nil {
			return s.statusOf(ctx.Err())
		}
		return handle(caller.NewContext(ctx, caller.FromPeer(ctx)), receive)
	}
	intercepted{server, []interceptor{limit}}.RegisterService(&service, s)
}

// Redeem gives an invited group the secret that its site has made. Only a code that the state knows
// leads to a proposal, or to a line among the changes.
func (s *Service) Redeem(ctx context.Context, request *slimcppb.RedeemRequest) (*slimcppb.RedeemResponse, error) {
	secret, hash := []byte(request.GetSecret()), sha256.Sum256(request.GetCode())
	if len(secret) < fsm.MinSecretBytes || len(secret) > maxRedeemedSecret {
		return nil, s.statusOf(argumentError("secret: accepted are %d to %d bytes", fsm.MinSecretBytes, maxRedeemedSecret))
	}
	release, ok := s.redeeming.TryAcquire("all")
	defer release()
	if !ok {
		return nil, s.statusOf(errManyCalls)
	}
	view, err := s.read(ctx)
	if err != nil { // A stranger learns nothing about the replicas.
		return nil, status.Error(codes.Unavailable, "the cluster cannot decide now")
	}
	from, _ := caller.FromContext(ctx)
	invitation := view.Invitation(fsm.InvitationID(hash[:]))
	if !hmac.Equal(invitation.GetCodeHash(), hash[:]) {
		s.denied(ctx, slimcppb.SiteService_Redeem_FullMethodName, from, "unknown invitation")
		return nil, s.statusOf(fsm.CheckOpen(nil, s.now()))
	}
	group, redeem := invitation.GetGroup(), &slimcppb.Redeem{CodeHash: hash[:]}
	from.Name = cmp.Or(from.Name, "invitation "+invitation.GetId())
	_, err = s.mutate(caller.NewContext(ctx, from), mutation{
		action: "redeem invitation", subject: []any{"group", group, "invitation", invitation.GetId()},
		judge: func(*fsm.View) (err error) {
			present, _ := view.Secret(group)
			if value, _ := s.keyring.Decrypt(present.Proto()); invitation.GetState() == fsm.InvitationUsed && hmac.Equal(value, secret) {
				return errUnchanged
			}
			if err = cmp.Or(fsm.CheckOpen(invitation, s.now()), view.MayInvite(group, invitation.GetReplace())); err == nil {
				redeem.Secret, err = s.keyring.Encrypt(view, group, secret)
			}
			return err
		},
		command: &slimcppb.Command{Schema: fsm.WitnessSchema, Payload: &slimcppb.Command_Redeem{Redeem: redeem}},
	})
	return &slimcppb.RedeemResponse{Group: group, ListsNeighbours: view.ActiveSchema() >= fsm.LinkKeySchema}, err
}
