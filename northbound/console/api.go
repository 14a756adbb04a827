package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// queueTimeout bounds how long a query waits for earlier queries, and queryTimeout how long it runs.
	queueTimeout = 8 * time.Second
	queryTimeout = 3 * time.Second
	// cacheTTL is how long a response is reused for identical queries.
	cacheTTL = 500 * time.Millisecond
)

// query computes the result of one API request from its URL arguments.
type query func(ctx context.Context, arguments url.Values) (any, error)

// API serves the console's JSON data, which callers with the role "reader" may read.
type API struct {
	http.ServeMux

	service      slimcppb.ClusterServiceServer
	fleet        slimcppb.FleetServiceServer
	store        *fsm.Store
	auditHandler http.Handler
	// diagnoser supplies the input of package diagnose, so that the map of groups agrees with "slim-cp status".
	diagnoser diagnosisSource
	// cachedView is the last result of latestView.
	cachedView *diagnosedView
}

// NewAPI returns the API of one replica. The node pages and the event list work only if service also
// implements slimcppb.FleetServiceServer, as northbound.Service does.
func NewAPI(service slimcppb.ClusterServiceServer, store *fsm.Store) *API {
	api := &API{service: service, store: store, fleet: slimcppb.UnimplementedFleetServiceServer{}}
	api.diagnoser = diagnosisSourceOf(service, store)
	if fleet, ok := service.(slimcppb.FleetServiceServer); ok {
		api.fleet = fleet
	}
	// These two say on every page whether all is well, so no other query may delay them. ClusterStatus
	// only waits for the other replicas, and needs no pause.
	api.Handle("/cluster", queryHandler(newQuerySemaphore(false), api.cluster))
	api.Handle("/status", queryHandler(newQuerySemaphore(true), api.status))
	state := newQuerySemaphore(true)
	for path, runQuery := range map[string]query{
		"/explain": api.explain, "/help": troubleshootingQuery,
		"/map":   func(context.Context, url.Values) (any, error) { return newMap(api.latestView()), nil },
		"/group": api.groupPage, "/node": api.nodePage, "/link": api.linkPage, "/name": api.servicePage,
		"/groups": api.tableQuery((*table).addGroupRows), "/nodes": api.tableQuery((*table).addNodeRows), "/links": api.tableQuery((*table).addLinkRows),
		"/names": api.tableQuery((*table).addNameRows), "/instances": api.tableQuery((*table).addInstanceRows), "/routes": api.tableQuery((*table).addRouteRows),
		"/segments": api.tableQuery((*table).addSegmentRows), "/rules": api.tableQuery((*table).addRuleRows), "/events": api.tableQuery(func(t *table) { t.addEventRows(api.fleet) }),
	} {
		api.Handle(path, queryHandler(state, runQuery))
	}
	api.auditHandler = queryHandler(state, api.tableQuery((*table).addAuditRows))
	return api
}

// Audit returns the handler that lists the audit log. That log needs a higher role than reader, so API
// does not serve it under any of its own paths.
func (api *API) Audit() http.Handler { return api.auditHandler }

func (api *API) tableQuery(fill func(*table)) query {
	return func(ctx context.Context, arguments url.Values) (any, error) {
		view := api.latestView()
		t := newTable(ctx, view.View, arguments)
		t.diagnosis = view
		fill(t)
		t.buildPage()
		return t, t.err
	}
}

func (api *API) cluster(ctx context.Context, _ url.Values) (any, error) {
	return api.service.ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{})
}

func (api *API) status(ctx context.Context, arguments url.Values) (any, error) {
	response, err := api.service.Convergence(ctx, &slimcppb.ConvergenceRequest{Group: arguments.Get("group")})
	if err != nil {
		return nil, err
	}
	var messages []string
	for _, cause := range slices.Concat(response.GetSummary().GetCauses(), response.GetCauses()) {
		messages = append(messages, cause.GetMessages()...)
	}
	messages = append(messages, response.GetSinglePointsOfFailure().GetMessages()...)
	return withMentions(api.store.View(), response, messages)
}

func (api *API) explain(ctx context.Context, a url.Values) (any, error) {
	var explanation *slimcppb.Explanation
	var err error
	groups := []string{a.Get("a"), a.Get("b")}
	if a.Has("name") {
		groups = []string{a.Get("group")}
		explanation, err = api.service.ExplainRoute(ctx, &slimcppb.ExplainRouteRequest{Name: a.Get("name"), Group: a.Get("group"), Caller: a.Get("caller")})
	} else {
		explanation, err = api.service.ExplainLink(ctx, &slimcppb.ExplainLinkRequest{GroupA: a.Get("a"), GroupB: a.Get("b")})
	}
	if err != nil {
		return nil, err
	}
	view := api.latestView()
	for _, group := range groups {
		if err := checkGroupsExist(view, group); err != nil && !isKeptOut(view.View, group, explanation) {
			return nil, err
		}
	}
	return withMentions(view.View, explanation, append(causesAndRemedies(explanation.GetFindings()), explanation.GetLines()...))
}

// isKeptOut reports whether an eviction or a limit may be why a group is unknown. The explanation then says so,
// which helps more than "not found".
func isKeptOut(view *fsm.View, group string, explanation *slimcppb.Explanation) bool {
	return view.Evicted(group, "") || slices.ContainsFunc(explanation.GetFindings(), func(f *slimcppb.Finding) bool {
		return f.GetReason() == slimcppb.Reason_REASON_LIMIT_REACHED
	})
}

// querySemaphore lets one query run at a time.
type querySemaphore struct {
	taken chan struct{}
	// pauses is true if each query is followed by a pause as long as it took, which limits the queries to
	// half a processor.
	pauses bool
}

func newQuerySemaphore(pauses bool) querySemaphore {
	return querySemaphore{make(chan struct{}, 1), pauses}
}

// run acquires the semaphore and calls do. It returns false if ctx ends or queueTimeout passes first.
func (t querySemaphore) run(ctx context.Context, do func()) bool {
	select {
	case t.taken <- struct{}{}:
	case <-time.After(queueTimeout):
		return false
	case <-ctx.Done():
		return false
	}
	begun := time.Now()
	defer func() {
		if t.pauses {
			time.AfterFunc(time.Since(begun), func() { <-t.taken })
		} else {
			<-t.taken
		}
	}()
	do()
	return true
}

// cachedResponse is the encoded result of a query.
type cachedResponse struct {
	rawQuery  string
	createdAt time.Time
	took      time.Duration
	body      []byte
	err       error
}

func queryHandler(semaphore querySemaphore, runQuery query) http.Handler {
	var last cachedResponse // guarded by semaphore
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if text, _ := url.QueryUnescape(r.URL.RawQuery); !utf8.ValidString(text) {
			http.Error(w, "the query of this address is not UTF-8", http.StatusBadRequest)
			return
		}
		var got cachedResponse
		arrived := time.Now()
		served := semaphore.run(r.Context(), func() {
			if last.rawQuery != r.URL.RawQuery || arrived.Sub(last.createdAt) > cacheTTL {
				// Other requests share this result, so the query must not be cancelled with the request
				// that started it.
				ctx, cancel := context.WithTimeout(northbound.Local(context.WithoutCancel(r.Context())), queryTimeout)
				defer cancel()
				begun := time.Now()
				last.body, last.err = encodeResult(runQuery(ctx, r.URL.Query()))
				last.rawQuery, last.createdAt, last.took = r.URL.RawQuery, time.Now(), time.Since(begun)
			}
			got = last
		})
		if semaphore.pauses { // The page asks less often for what costs more.
			w.Header().Set("Server-Timing", fmt.Sprintf("query;dur=%d", got.took.Milliseconds()))
		}
		var missing *notFoundError
		switch {
		case !served:
			http.Error(w, "the console is busy", http.StatusServiceUnavailable)
		case errors.As(got.err, &missing):
			body, _ := json.Marshal(missing) // cannot fail: it has only strings
			writeJSON(w, http.StatusNotFound, body)
		case status.Code(got.err) == codes.Unavailable:
			http.Error(w, status.Convert(got.err).Message(), http.StatusServiceUnavailable)
		case got.err != nil:
			http.Error(w, status.Convert(got.err).Message(), http.StatusBadRequest)
		default:
			writeJSON(w, http.StatusOK, got.body)
		}
	})
}

func writeJSON(w http.ResponseWriter, code int, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	_, _ = w.Write(body) // the caller may be gone
}

func encodeResult(result any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	if message, ok := result.(proto.Message); ok {
		return protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(message)
	}
	return json.Marshal(result)
}
