package northbound

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/rows"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxPageBytes is the size at which a page ends, so that it fits into the 4 MiB that gRPC clients
	// accept by default.
	maxPageBytes = 2 << 20
	// maxEntryItems bounds the length of a list within one entry of a response.
	maxEntryItems = 1000
)

// ListNames returns a page of the announced names. It costs a pass over all of them.
func (s *Service) ListNames(ctx context.Context, request *slimcppb.ListNamesRequest) (*slimcppb.ListNamesResponse, error) {
	view, err := s.viewForCall(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkNodeAndGroupExist(view, request.GetNodeId(), request.GetGroup()); err != nil {
		return nil, s.grpcStatusOf(err)
	}
	asked := func(announcer fsm.Announcer) bool {
		return passesFilter(request.GetGroup(), announcer.Group) && passesFilter(request.GetNodeId(), announcer.NodeID)
	}
	response, after, size := &slimcppb.ListNamesResponse{}, pageStart(request.GetAfter()), 0
	var last fsm.Name
	prefixKnown := request.GetPrefix() == "" || after != nil
	for record := range view.Names() {
		if after != nil && record.Name.Compare(*after) <= 0 || !hasPrefix(record.Name, request.GetPrefix()) {
			continue
		}
		if prefixKnown = true; !slices.ContainsFunc(record.Announcers, asked) {
			continue
		}
		response.Total++
		if limit := uint64(request.GetLimit()); size < maxPageBytes && (limit == 0 || response.Total <= limit) {
			info := nameInfo(view, record)
			response.Names, last, size = append(response.Names, info), record.Name, size+proto.Size(info)
		}
	}
	if !prefixKnown {
		return nil, s.grpcStatusOf(unknownNameError(view, request.GetPrefix()))
	}
	if response.Total > uint64(len(response.Names)) {
		response.Next = last.Proto()
	}
	return response, nil
}

// passesFilter reports whether value equals filter, or filter is empty.
func passesFilter(filter, value string) bool { return filter == "" || filter == value }

func hasPrefix(name fsm.Name, prefix string) bool {
	return prefix == "" || strings.HasPrefix(name.String(), prefix)
}

// pageStart returns the name after which a page begins, nil for the first page.
func pageStart(after *slimcppb.Name) *fsm.Name {
	if after == nil {
		return nil
	}
	name := &fsm.Name{C0: after.GetComponent0(), C1: after.GetComponent1(), C2: after.GetComponent2(), ID: fsm.NoInstance}
	copy(name.ID[:], after.GetInstanceId())
	return name
}

func nameInfo(view *fsm.View, record *fsm.NameRecord) *slimcppb.NameInfo {
	info := &slimcppb.NameInfo{
		Name: record.Name.String(), NodeCount: uint64(len(record.Announcers)),
		Groups: atMost(record.Groups(), maxEntryItems), ChangedUnixNanos: unixNanos(record.UpdatedAt),
	}
	for _, announcer := range atMost(record.Announcers, maxEntryItems) {
		info.Nodes = append(info.Nodes, announcer.NodeID)
	}
	info.State, info.Refusal = rows.NameState(view, record)
	rule, _ := view.RuleOf(record.Name)
	info.Rule = rule.Match
	return info
}

func atMost[T any](items []T, limit int) []T { return items[:min(len(items), limit)] }
