package northbound

import (
	"cmp"
	"context"
	"strings"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxNamePattern bounds a name that is asked for, in bytes: no node can announce a longer one.
const maxNamePattern = 4 << 10

// ExplainLink says why two groups are linked, or what is in the way.
func (s *Service) ExplainLink(ctx context.Context, request *slimcppb.ExplainLinkRequest) (*slimcppb.Explanation, error) {
	a, b := request.GetGroupA(), request.GetGroupB()
	switch {
	case a == "" || b == "":
		return nil, s.statusOf(argumentError("group_a and group_b must not be empty"))
	case a == b:
		return nil, s.statusOf(argumentError("group_a and group_b are both %s: the nodes of one group connect among themselves", shown(a)))
	}
	if err := cmp.Or(checkLength("group_a", a), checkLength("group_b", b)); err != nil {
		return nil, s.statusOf(err)
	}
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	in := s.input(view)
	var losses *slimcppb.LinkLosses
	if history := s.history(ctx, view); history != nil {
		losses = history.Losses(a, b, in.Now)
	}
	answer := explanation(view, diagnose.Link(in, a, b, losses))
	answer.Losses = losses
	return answer, nil
}

// ExplainRoute says how messages for a name go from a group, or what is in the
// way. A name without an instance id stands for all its instances.
func (s *Service) ExplainRoute(ctx context.Context, request *slimcppb.ExplainRouteRequest) (*slimcppb.Explanation, error) {
	query, err := parseQuery(request)
	if err != nil {
		return nil, s.statusOf(err)
	}
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	return explanation(view, diagnose.Route(s.input(view), query)), nil
}

func explanation(view *fsm.View, trace *diagnose.Trace) *slimcppb.Explanation {
	answer := &slimcppb.Explanation{
		Works: trace.Works(), Index: view.Index(), Way: trace.Way,
		Lines: trace.Lines, Outline: trace.Outline, Findings: findingMessages(trace.Findings),
	}
	if !trace.Works() {
		answer.Reason, answer.Impact = trace.Reason().Enum(), trace.Findings.Impact().Enum()
	}
	if trace.Through != nil {
		answer.Through = new(strings.Join(trace.Through, ", "))
	}
	return answer
}

func parseQuery(request *slimcppb.ExplainRouteRequest) (query diagnose.Query, err error) {
	query.From = request.GetGroup()
	if query.Name, err = parseName(request.GetName()); err != nil {
		return query, err
	}
	if request.GetCaller() != "" {
		caller, err := parseName(request.GetCaller())
		if err != nil {
			return query, err
		}
		query.Caller = &caller
	}
	if query.From == "" {
		return query, argumentError("group must not be empty")
	}
	return query, checkLength("group", query.From)
}

func parseName(text string) (diagnose.Pattern, error) {
	malformed := argumentError("name %q: accepted are C0/C1/C2 and C0/C1/C2/ID, where ID is a UUID or %v", shown(text), fsm.NoInstance)
	if len(text) > maxNamePattern {
		return diagnose.Pattern{}, malformed
	}
	parts := strings.Split(text, "/")
	if len(parts) != 3 && len(parts) != 4 {
		return diagnose.Pattern{}, malformed
	}
	pattern := diagnose.Pattern{Name: fsm.Name{C0: parts[0], C1: parts[1], C2: parts[2], ID: fsm.NoInstance}, Any: len(parts) == 3}
	if pattern.Any || parts[3] == fsm.NoInstance.String() {
		return pattern, nil
	}
	id, err := uuid.Parse(parts[3])
	if err != nil {
		return diagnose.Pattern{}, malformed
	}
	pattern.Name.ID = fsm.InstanceID(id)
	return pattern, nil
}
