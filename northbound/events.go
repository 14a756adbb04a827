package northbound

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/watch"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// historyTimeout bounds the wait until the events have caught up with a view.
	historyTimeout = time.Second
	// maxEventGroups bounds the groups that events are filtered by.
	maxEventGroups = 2
)

// awaitEventHistory returns this replica's event history once it has caught up with view, or after
// historyTimeout. It returns nil if the replica keeps no history.
func (s *Service) awaitEventHistory(ctx context.Context, view *fsm.View) *watch.History {
	if s.monitor == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeoutWithinDeadline(ctx, historyTimeout))
	defer cancel()
	s.monitor.History.Await(ctx, view.Index())
	return s.monitor.History
}

// ListEvents returns the latest events that pass the filters.
func (s *Service) ListEvents(ctx context.Context, request *slimcppb.ListEventsRequest) (*slimcppb.ListEventsResponse, error) {
	if err := checkEventKinds(request.GetKinds()); err != nil {
		return nil, s.grpcStatusOf(err)
	}
	if len(request.GetGroups()) > maxEventGroups {
		return nil, s.grpcStatusOf(argumentError("groups: accepted are one, or the two of a link"))
	}
	view, err := s.viewForCall(ctx)
	if err != nil {
		return nil, err
	}
	history := s.awaitEventHistory(ctx, view)
	if history == nil {
		return &slimcppb.ListEventsResponse{}, nil
	}
	events := history.Recent()
	response := selectEvents(events, request)
	response.KeptSinceUnixNanos = unixNanos(history.Since())
	if response.Total == 0 {
		if err := checkEventFilters(view, events, request); err != nil {
			return nil, s.grpcStatusOf(err)
		}
	}
	return response, nil
}

// selectEvents filters events, which are sorted newest first, and returns the latest matches, oldest first.
func selectEvents(events []*slimcppb.Event, request *slimcppb.ListEventsRequest) *slimcppb.ListEventsResponse {
	response, size := &slimcppb.ListEventsResponse{}, 0
	for _, event := range events {
		if !eventMatchesFilters(event, request) {
			continue
		}
		response.Total++
		if limit := uint64(request.GetLimit()); size < maxPageBytes && (limit == 0 || response.Total <= limit) {
			response.Events, size = append(response.Events, event), size+proto.Size(event)
		}
	}
	slices.Reverse(response.Events)
	return response
}

func eventMatchesFilters(event *slimcppb.Event, request *slimcppb.ListEventsRequest) bool {
	kinds, id, name, state := request.GetKinds(), request.GetNodeId(), request.GetName(), request.GetState()
	switch {
	case event.GetTimeUnixNanos() < request.GetSinceUnixNanos(),
		len(kinds) > 0 && !slices.Contains(kinds, event.GetKind()),
		state != "" && !strings.EqualFold(state, event.GetState()),
		name != "" && (event.GetKind() != slimcppb.EventKind_EVENT_KIND_NAME || !strings.HasPrefix(event.GetId(), name)),
		slices.ContainsFunc(request.GetGroups(), func(group string) bool { return !slices.Contains(event.GetGroups(), group) }):
		return false
	}
	return id == "" || event.GetKind() == slimcppb.EventKind_EVENT_KIND_NODE && event.GetId() == id ||
		slices.Contains(event.GetNodes(), id) || slices.Contains(event.GetFormerNodes(), id)
}

// checkEventFilters refuses a node, group or name that occurs neither in the state nor in any event.
func checkEventFilters(view *fsm.View, events []*slimcppb.Event, request *slimcppb.ListEventsRequest) error {
	unseen := func(filter *slimcppb.ListEventsRequest) bool {
		return !slices.ContainsFunc(events, func(event *slimcppb.Event) bool { return eventMatchesFilters(event, filter) })
	}
	if err := checkNodeAndGroupExist(view, request.GetNodeId(), ""); err != nil && unseen(&slimcppb.ListEventsRequest{NodeId: request.GetNodeId()}) {
		return err
	}
	for _, group := range request.GetGroups() {
		if err := checkNodeAndGroupExist(view, "", group); err != nil && unseen(&slimcppb.ListEventsRequest{Groups: []string{group}}) {
			return err
		}
	}
	if request.GetName() == "" || !unseen(&slimcppb.ListEventsRequest{Name: request.GetName()}) {
		return nil
	}
	for record := range view.Names() {
		if hasPrefix(record.Name, request.GetName()) {
			return nil
		}
	}
	return unknownNameError(view, request.GetName())
}
