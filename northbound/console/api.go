package console

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound"
	"github.com/slim-cp/slim-cp/northbound/watch"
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
// implements slimcppb.FleetServiceServer, as northbound.Service does. The third parameter is ignored.
func NewAPI(service slimcppb.ClusterServiceServer, store *fsm.Store, _ *watch.History) *API {
	api := &API{service: service, store: store, fleet: slimcppb.UnimplementedFleetServiceServer{}}
	api.diagnoser = diagnosisSourceOf(service, store)
	if fleet, ok := service.(slimcppb.FleetServiceServer); ok {
		api.fleet = fleet
	}
	// ClusterStatus queries the other replicas over the network. It has its own semaphore, so that a
	// dead replica does not delay the console's other queries.
	api.Handle("/cluster", queryHandler(make(querySemaphore, 1), func(ctx context.Context, _ url.Values) (any, error) {
		return service.ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{})
	}))
	state := make(querySemaphore, 1)
	for path, runQuery := range map[string]query{
		"/status": api.status, "/explain": api.explain, "/help": troubleshootingQuery,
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
	if a.Has("name") {
		explanation, err = api.service.ExplainRoute(ctx, &slimcppb.ExplainRouteRequest{Name: a.Get("name"), Group: a.Get("group"), Caller: a.Get("caller")})
	} else {
		explanation, err = api.service.ExplainLink(ctx, &slimcppb.ExplainLinkRequest{GroupA: a.Get("a"), GroupB: a.Get("b")})
	}
	if err != nil {
		return nil, err
	}
	return withMentions(api.store.View(), explanation, append(causesAndRemedies(explanation.GetFindings()), explanation.GetLines()...))
}

// querySemaphore lets one query run at a time.
type querySemaphore chan struct{}

// run acquires the semaphore and calls do. It returns false if ctx ends or queueTimeout passes first.
// The semaphore is released after a pause as long as do took, which limits the console to half a
// processor.
func (t querySemaphore) run(ctx context.Context, do func()) bool {
	select {
	case t <- struct{}{}:
	case <-time.After(queueTimeout):
		return false
	case <-ctx.Done():
		return false
	}
	begun := time.Now()
	defer func() { time.AfterFunc(time.Since(begun), func() { <-t }) }()
	do()
	return true
}

// cachedResponse is the encoded result of a query.
type cachedResponse struct {
	rawQuery  string
	createdAt time.Time
	body      []byte
	err       error
}

func queryHandler(semaphore querySemaphore, runQuery query) http.Handler {
	var last cachedResponse // guarded by semaphore
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var got cachedResponse
		arrived := time.Now()
		served := semaphore.run(r.Context(), func() {
			if last.rawQuery != r.URL.RawQuery || arrived.Sub(last.createdAt) > cacheTTL {
				// Other requests share this result, so the query must not be cancelled with the request
				// that started it.
				ctx, cancel := context.WithTimeout(northbound.Local(context.WithoutCancel(r.Context())), queryTimeout)
				defer cancel()
				last.body, last.err = encodeResult(runQuery(ctx, r.URL.Query()))
				last.rawQuery, last.createdAt = r.URL.RawQuery, time.Now()
			}
			got = last
		})
		var missing *notFoundError
		switch {
		case !served:
			http.Error(w, "the console is busy", http.StatusServiceUnavailable)
		case errors.As(got.err, &missing):
			body, _ := json.Marshal(missing) // cannot fail: it has only strings
			writeJSON(w, http.StatusNotFound, body)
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
