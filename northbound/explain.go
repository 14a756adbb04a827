package northbound

import (
	"cmp"
	"context"
	"strings"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxNamePatternBytes bounds the name in a request. No node can announce a longer name.
const maxNamePatternBytes = 4 << 10

// ExplainLink explains why two groups are linked, or what prevents their link.
func (s *Service) ExplainLink(ctx context.Context, request *slimcppb.ExplainLinkRequest) (*slimcppb.Explanation, error) {
	a, b := request.GetGroupA(), request.GetGroupB()
	switch {
	case a == "" || b == "":
		return nil, s.grpcStatusOf(argumentError("group_a and group_b must not be empty"))
	case a == b:
		return nil, s.grpcStatusOf(argumentError("group_a and group_b are both %s: the nodes of one group connect among themselves", shortenValue(a)))
	}
	if err := cmp.Or(checkNameLength("group_a", a), checkNameLength("group_b", b)); err != nil {
		return nil, s.grpcStatusOf(err)
	}
	view, err := s.viewForCall(ctx)
	if err != nil {
		return nil, err
	}
	in := s.diagnosisInput(view)
	var losses *slimcppb.LinkLosses
	if history := s.awaitEventHistory(ctx, view); history != nil {
		losses = history.Losses(a, b, in.Now)
	}
	answer := traceToProto(view, diagnose.TraceLink(in, a, b, losses))
	answer.Losses = losses
	return answer, nil
}

// ExplainRoute explains the path of messages for a name from a group, or what blocks them. A name
// without an instance id stands for all its instances.
func (s *Service) ExplainRoute(ctx context.Context, request *slimcppb.ExplainRouteRequest) (*slimcppb.Explanation, error) {
	query, err := parseRouteQuery(request)
	if err != nil {
		return nil, s.grpcStatusOf(err)
	}
	view, err := s.viewForCall(ctx)
	if err != nil {
		return nil, err
	}
	return traceToProto(view, diagnose.TraceRoute(s.diagnosisInput(view), query)), nil
}

func traceToProto(view *fsm.View, trace *diagnose.Trace) *slimcppb.Explanation {
	answer := &slimcppb.Explanation{
		Works: trace.Works(), Index: view.Index(), Way: trace.Path,
		Lines: trace.Lines, Outline: trace.Outline, Findings: findingsToProto(trace.Findings),
	}
	if !trace.Works() {
		answer.Reason, answer.Impact = trace.Reason().Enum(), trace.Findings.Impact().Enum()
	}
	if trace.TransitGroups != nil {
		answer.Through = new(strings.Join(trace.TransitGroups, ", "))
	}
	return answer
}

func parseRouteQuery(request *slimcppb.ExplainRouteRequest) (query diagnose.RouteQuery, err error) {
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
	return query, checkNameLength("group", query.From)
}

func parseName(text string) (diagnose.NamePattern, error) {
	malformed := argumentError("name %q: accepted are C0/C1/C2 and C0/C1/C2/ID, where ID is a UUID or %v", shortenValue(text), fsm.NoInstance)
	if len(text) > maxNamePatternBytes {
		return diagnose.NamePattern{}, malformed
	}
	parts := strings.Split(text, "/")
	if len(parts) != 3 && len(parts) != 4 {
		return diagnose.NamePattern{}, malformed
	}
	pattern := diagnose.NamePattern{Name: fsm.Name{C0: parts[0], C1: parts[1], C2: parts[2], ID: fsm.NoInstance}, AnyInstance: len(parts) == 3}
	if pattern.AnyInstance || parts[3] == fsm.NoInstance.String() {
		return pattern, nil
	}
	id, err := uuid.Parse(parts[3])
	if err != nil {
		return diagnose.NamePattern{}, malformed
	}
	pattern.Name.ID = fsm.InstanceID(id)
	return pattern, nil
}
