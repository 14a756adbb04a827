package northbound

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxNameBytes bounds the names of segments and groups, in bytes.
const maxNameBytes = 253

// ListSegments lists the segments by name. If the API manages the topology, the default segment comes
// first. The segments of a file have their templates expanded for the groups that have nodes.
func (s *Service) ListSegments(ctx context.Context, _ *controlplanepb.SegmentListRequest) (*controlplanepb.SegmentListResponse, error) {
	view, err := s.viewForCall(ctx)
	if err != nil {
		return nil, err
	}
	response := &controlplanepb.SegmentListResponse{}
	if view.ConfigManaged() && view.NodeCount() == 0 {
		return response, nil // without nodes no segment has an edge yet
	}
	for _, segment := range view.Segments() {
		response.Segments = append(response.Segments, segmentEntry(segment))
	}
	return response, nil
}

func segmentEntry(segment fsm.SegmentInfo) *controlplanepb.SegmentEntry {
	entry := &controlplanepb.SegmentEntry{Name: segment.Name, Domains: segment.Groups}
	for _, edge := range segment.Edges {
		entry.Edges = append(entry.Edges, &controlplanepb.SegmentEdge{DomainA: edge[0], DomainB: edge[1]})
	}
	return entry
}

// AddSegment creates a segment. An existing segment is left as it is.
func (s *Service) AddSegment(ctx context.Context, request *controlplanepb.AddSegmentRequest) (*controlplanepb.AddSegmentResponse, error) {
	name := request.GetName()
	_, err := s.mutate(ctx, mutation{
		auditAction:    "add segment",
		auditKeyValues: []any{"segment", name},
		argErr:         checkNewSegment(name),
		isDone:         func(view *fsm.View) bool { return !view.ConfigManaged() && view.HasSegment(name) },
		command:        &slimcppb.Command{Payload: &slimcppb.Command_AddSegment{AddSegment: &slimcppb.AddSegment{Name: name}}},
	})
	return &controlplanepb.AddSegmentResponse{}, err
}

// RemoveSegment removes a segment, and the links that no other segment needs.
func (s *Service) RemoveSegment(ctx context.Context, request *controlplanepb.RemoveSegmentRequest) (*controlplanepb.RemoveSegmentResponse, error) {
	name := request.GetName()
	_, err := s.mutate(ctx, mutation{
		auditAction:    "remove segment",
		auditKeyValues: []any{"segment", name},
		argErr:         checkSegmentName(name),
		command:        &slimcppb.Command{Payload: &slimcppb.Command_RemoveSegment{RemoveSegment: &slimcppb.RemoveSegment{Name: name}}},
		errorTexts:     map[error]string{fsm.ErrUnknownSegment: segmentNotFound(name)},
	})
	return &controlplanepb.RemoveSegmentResponse{}, err
}

func checkSegmentName(name string) error {
	if name == "" {
		return argumentError("segment name must not be empty")
	}
	return checkNameLength("segment name", name)
}

// checkNameLength refuses a name that is longer than maxNameBytes.
func checkNameLength(what, name string) error {
	if len(name) > maxNameBytes {
		return argumentError("%s %q: at most %d bytes are accepted", what, shortenValue(name), maxNameBytes)
	}
	return nil
}

func checkNewSegment(name string) error {
	if len(name) > maxNameBytes || strings.ContainsFunc(name, unicode.IsControl) {
		return argumentError("segment name %q: accepted are at most %d bytes without control characters", shortenValue(name), maxNameBytes)
	}
	return checkSegmentName(name)
}

func segmentNotFound(name string) string {
	return fmt.Sprintf("segment '%s' not found", shortenValue(name))
}

// AddTopologyLink links two groups in a segment. It warns of groups without a
// node: their link is made when they have one.
func (s *Service) AddTopologyLink(ctx context.Context, request *controlplanepb.AddTopologyLinkRequest) (*controlplanepb.AddTopologyLinkResponse, error) {
	a, b, segment := request.GetDomainA(), request.GetDomainB(), cmp.Or(request.GetSegment(), fsm.DefaultSegment)
	response := &controlplanepb.AddTopologyLinkResponse{}
	_, err := s.mutate(ctx, mutation{
		auditAction:    "add topology link",
		auditKeyValues: []any{"group_a", a, "group_b", b, "segment", segment},
		argErr:         cmp.Or(checkNewTopologyLink(termsOf(ctx), a, b), checkNameLength("segment", segment)),
		validate: func(view *fsm.View) error {
			response.Warnings = missingGroupWarnings(view, termsOf(ctx), a, b)
			return nil
		},
		isDone: func(view *fsm.View) bool { return view.HasManagedEdge(segment, edgeOf(a, b)) },
		command: &slimcppb.Command{Payload: &slimcppb.Command_AddEdge{
			AddEdge: &slimcppb.AddEdge{Segment: segment, GroupA: a, GroupB: b},
		}},
		errorTexts: map[error]string{fsm.ErrUnknownSegment: segmentNotFound(segment)},
	})
	return response, err
}

// RemoveTopologyLink ends the link of two groups in a segment.
func (s *Service) RemoveTopologyLink(ctx context.Context, request *controlplanepb.RemoveTopologyLinkRequest) (*controlplanepb.RemoveTopologyLinkResponse, error) {
	a, b, segment := request.GetDomainA(), request.GetDomainB(), cmp.Or(request.GetSegment(), fsm.DefaultSegment)
	_, err := s.mutate(ctx, mutation{
		auditAction:    "remove topology link",
		auditKeyValues: []any{"group_a", a, "group_b", b, "segment", segment},
		argErr:         cmp.Or(checkLinkGroups(termsOf(ctx), a, b), checkNameLength("segment", segment)),
		isDone: func(view *fsm.View) bool {
			wasRemoved := func(a, b string) bool {
				return wasMadeBefore(view, "remove topology link", "group_a", a, "group_b", b, "segment", segment)
			}
			return !view.ConfigManaged() && (wasRemoved(a, b) || wasRemoved(b, a)) && !slices.ContainsFunc(view.Segments(), func(s fsm.SegmentInfo) bool {
				return s.Name == segment && slices.Contains(s.Edges, edgeOf(a, b))
			})
		},
		command: &slimcppb.Command{Payload: &slimcppb.Command_RemoveEdge{
			RemoveEdge: &slimcppb.RemoveEdge{Segment: segment, GroupA: a, GroupB: b},
		}},
		errorTexts: map[error]string{
			fsm.ErrUnknownSegment: segmentNotFound(segment),
			fsm.ErrUnknownEdge:    fmt.Sprintf("link %s↔%s not found in segment '%s'", shortenValue(a), shortenValue(b), shortenValue(segment)),
		},
	})
	return &controlplanepb.RemoveTopologyLinkResponse{}, err
}

// edgeOf returns two groups in the order in which a segment stores them.
func edgeOf(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

func checkLinkGroups(words terms, a, b string) error {
	if a == "" || b == "" {
		return argumentError("%s must not be empty", words.both)
	}
	return cmp.Or(checkNameLength(words.a, a), checkNameLength(words.b, b))
}

func checkNewTopologyLink(words terms, a, b string) error {
	if err := checkLinkGroups(words, a, b); err != nil {
		return err
	}
	if a == b {
		return argumentError("%s are both '%s': a %s cannot be linked with itself", words.both, a, words.group)
	}
	return cmp.Or(checkGroupName(a), checkGroupName(b))
}

// checkGroupName refuses a group that no node could register with (protocol A8).
func checkGroupName(group string) error {
	if err := fsm.CheckGroup(group); err != nil {
		return argumentError("%v", err)
	}
	return nil
}

// checkGroupNameForTokens refuses a group name that cannot appear in a registration token: ":"
// separates the parts of a token, and no part contains white space.
func checkGroupNameForTokens(group string) error {
	if strings.Contains(group, ":") || strings.ContainsFunc(group, unicode.IsSpace) {
		return argumentError("no token can name group %q: ':' and white space are not accepted beside shared secrets", shortenValue(group))
	}
	return checkGroupName(group)
}

func missingGroupWarnings(view *fsm.View, words terms, groups ...string) []string {
	var warnings []string
	p := diagnose.NewLinkObstacles(view)
	for _, group := range groups {
		if _, registered := view.Group(group); !registered {
			warnings = append(warnings, fmt.Sprintf(
				"%s '%s' has no registered nodes yet; physical link will be created when nodes register", words.group, group))
		}
		if other, found := p.GroupDifferingByCase(group); found {
			warnings = append(warnings, fmt.Sprintf("%s '%s' differs from the registered %[1]s '%[3]s' only by case", words.group, group, other))
		}
	}
	return warnings
}
