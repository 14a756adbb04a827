package northbound

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ChangedKey is the response header that tells the command slim-cp whether its call has changed anything.
const ChangedKey = "slimcp-changed"

func reportChanged(ctx context.Context, changed bool) {
	_ = grpc.SetHeader(ctx, metadata.Pairs(ChangedKey, strconv.FormatBool(changed))) // The call has succeeded, even if this fails.
}

// isRetriedRequest reports whether a change with the call's request id has been applied before (protocol X1).
func isRetriedRequest(ctx context.Context, view *fsm.View) bool {
	id := lastHeaderValue(ctx, RequestIDKey)
	return id != "" && slices.ContainsFunc(view.History(), func(change *fsm.ChangeRecord) bool { return change.RequestID == id })
}

// wasMadeBefore reports whether the audit history has a successful change like this one. The state alone
// cannot tell the repetition of a change that has left no record from a misspelt name.
func wasMadeBefore(view *fsm.View, action string, subject ...any) bool {
	text := formatKeyValues(subject)
	return slices.ContainsFunc(view.History(), func(change *fsm.ChangeRecord) bool {
		return change.Action == action && strings.TrimSuffix(change.Subject, " force=true") == text && change.ErrorName == ""
	})
}

// hasOpenInvitation reports whether a site can still join as a group.
func (s *Service) hasOpenInvitation(view *fsm.View, group string) bool {
	return slices.ContainsFunc(view.Invitations(s.now()), func(invitation *slimcppb.Invitation) bool {
		return invitation.GetGroup() == group && fsm.CheckOpen(invitation, s.now()) == nil
	})
}

// memberState is all that an operator can change about the members with one name or id.
type memberState struct{ members, voters, demoted int }

func (s *Service) memberStateOf(nameOrID string) (state memberState) {
	for _, member := range s.cluster.Members() {
		if member.ReplicaID != nameOrID && fsm.ReplicaName(member.ReplicaID) != nameOrID {
			continue
		}
		state.members++
		if member.Voter {
			state.voters++
		}
		if record, ok := s.reader.View().Replica(member.ReplicaID); ok && record.Demoted {
			state.demoted++
		}
	}
	return state
}

// changeMember runs a change of a member on the leader, and reports whether that member is different afterwards.
func (s *Service) changeMember(ctx context.Context, nameOrID string, change func(context.Context, string) error) error {
	before := s.memberStateOf(nameOrID)
	if err := change(ctx, nameOrID); err != nil {
		return s.membershipErrorStatus(err)
	}
	reportChanged(ctx, s.memberStateOf(nameOrID) != before)
	return nil
}
