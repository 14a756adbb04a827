package northbound

import (
	"context"
	"errors"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file has the check that stands before every change of the topology, the rules or the secrets (protocol T5).

// errDryRun ends a mutation that was only to be checked.
var errDryRun = errors.New("it is a dry run")

// changeOf says how a command counts for the check. It returns false for a command that is not checked.
func changeOf(ctx context.Context, command *slimcppb.Command) (change fsm.Change, isChecked bool) {
	// Upstream's calls have no way to force a change, so slimctl and its like get upstream's answers.
	isOurCaller := isOwnCommand(ctx) || checkedCallOf(ctx) != nil
	naming := func(groups ...string) fsm.Change { return fsm.Change{Source: fsm.ByCommand, CutsOff: groups} }
	switch payload := command.GetPayload().(type) {
	case *slimcppb.Command_SetFleetConfig:
		return fsm.Change{Source: fsm.ByFile}, true
	case *slimcppb.Command_AddSegment, *slimcppb.Command_RemoveSegment, *slimcppb.Command_AddEdge:
		return naming(), isOurCaller
	case *slimcppb.Command_RemoveEdge:
		return naming(payload.RemoveEdge.GetGroupA(), payload.RemoveEdge.GetGroupB()), isOurCaller
	case *slimcppb.Command_AddGroup: // It names a group in order to admit it, and not to cut it off.
		return naming(), isOurCaller || payload.AddGroup.GetAnyTopology()
	case *slimcppb.Command_RemoveGroup:
		return naming(payload.RemoveGroup.GetGroup()), isOurCaller || payload.RemoveGroup.GetAnyTopology()
	case *slimcppb.Command_ForgetGroup:
		return naming(payload.ForgetGroup.GetGroup()), true
	case *slimcppb.Command_ForgetNode:
		group, _ := splitNodeID(payload.ForgetNode.GetNodeId())
		return naming(group), true
	case *slimcppb.Command_Evict, *slimcppb.Command_Invite: // These need no force, so only a caller that reads the effects needs the check.
		return fsm.Change{}, checkedCallOf(ctx) != nil
	}
	return change, false
}

// withCheck returns the mutation with the check as the last part of its validation.
func (s *Service) withCheck(ctx context.Context, m mutation) mutation {
	change, isChecked := changeOf(ctx, m.command)
	if !isChecked {
		return m
	}
	validate, call := m.validate, checkedCallOf(ctx)
	m.takesTurns = change.Source != 0 && mayTakePathAway(m.command)
	m.needsLatestView = true // An older view may lack the nodes and links that would be lost.
	m.validate = func(view *fsm.View) error {
		if validate != nil {
			if err := validate(view); err != nil {
				return err
			}
		}
		if isRetriedRequest(ctx, view) && !call.isDryRun() { // The log has its first answer.
			return nil
		}
		after, effects, err := s.try(ctx, view, m.command, change)
		if err != nil {
			return err
		}
		if m.describe != nil {
			m.describe(view, after, effects)
		}
		if call != nil {
			call.effects, call.changesState = s.effectMessages(view, m.command, effects), true
		}
		switch harm := effects.NeedingForce(); {
		case call.isDryRun():
			return errDryRun
		case len(harm) > 0 && !m.isForced && !call.isForced():
			return errorWithText(errNeedsForce, "it needs --force: %s", strings.Join(s.describeEffects(view, m.command, harm), "; "))
		}
		return nil
	}
	return m
}

// mayTakePathAway reports whether a command may remove a link or a group. Two such commands can each pass
// the check, and part the fleet together.
func mayTakePathAway(command *slimcppb.Command) bool {
	return command.GetAddSegment() == nil && command.GetAddEdge() == nil && command.GetAddGroup() == nil
}

// try applies a command to a copy of the state, and returns that copy and the command's effects.
func (s *Service) try(ctx context.Context, view *fsm.View, command *slimcppb.Command, change fsm.Change) (*fsm.View, fsm.Effects, error) {
	after, err := view.After(command, s.now())
	if err != nil {
		return nil, nil, err
	}
	if err := s.checkTenantsAreGuarded(view, after, command); err != nil {
		return nil, nil, err
	}
	after = s.withTemplateRendered(ctx, after)
	change.Revoked = s.nodesLosingSecret(view, after)
	if invite := command.GetInvite(); invite.GetReplace() && checkedCallOf(ctx).isDryRun() { // Show what the redemption will do.
		change.Revoked = presentNodes(view, invite.GetGroup())
	}
	return after, fsm.EffectsOf(view, after, change), nil
}

// withTemplateRendered returns the state after the leader has rendered the topology's template for the
// groups that a change leaves. If that fails or yields nothing, the leader keeps the segments too.
func (s *Service) withTemplateRendered(ctx context.Context, view *fsm.View) *fsm.View {
	if !view.TemplateOutdated() {
		return view
	}
	rendered, err := RenderSegments(ctx, view, view.Fleet())
	if err != nil || len(rendered.GetSegments()) == 0 {
		return view
	}
	after, err := view.After(&slimcppb.Command{Payload: &slimcppb.Command_SetRenderedSegments{SetRenderedSegments: rendered}}, s.now())
	if err != nil {
		return view
	}
	return after
}

// describeEffects returns a line for each effect. One that needs force has the way to avoid it, if there is one.
func (s *Service) describeEffects(view *fsm.View, command *slimcppb.Command, effects fsm.Effects) (lines []string) {
	for _, effect := range effects {
		line, advice := effect.String(), effect.Advice()
		if effect.Kind == fsm.SecretEnded && effect.NeedsForce {
			advice = s.adviceToKeepSecret(view, command)
		}
		// Other links are no cure for a path that ends with a secret.
		if effect.NeedsForce && advice != "" && (effect.Kind == fsm.SecretEnded || !effects.Has(fsm.SecretEnded)) {
			line += " (" + advice + ")"
		}
		lines = append(lines, line)
	}
	return lines
}

// effectMessages returns effects as the API has them.
func (s *Service) effectMessages(view *fsm.View, command *slimcppb.Command, effects fsm.Effects) (messages []*slimcppb.Effect) {
	for i, text := range s.describeEffects(view, command, effects) {
		messages = append(messages, effects[i].Proto())
		messages[i].Text = text
	}
	return messages
}
