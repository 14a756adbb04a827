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
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/watch"
)

const (
	// turnTimeout bounds the wait for a turn, and queryTimeout a search or a call.
	turnTimeout  = 8 * time.Second
	queryTimeout = 3 * time.Second
	// freshFor is how long an answer serves everybody who asks the same.
	freshFor = 500 * time.Millisecond
)

// query makes one answer.
type query func(ctx context.Context, arguments url.Values) (any, error)

// API serves the data of the console that needs the role reader.
type API struct {
	http.ServeMux

	service slimcppb.ClusterServiceServer
	fleet   slimcppb.FleetServiceServer
	store   *fsm.Store
	audit   http.Handler
	// diagnoser gives the map what status has.
	diagnoser diagnoser
	// diagnosed is the result of latest.
	diagnosed *diagnosed
}

// NewAPI returns the API of one replica. The pages of nodes and the events need a service that
// is a slimcppb.FleetServiceServer too, as northbound.Service is. The history is not used.
func NewAPI(service slimcppb.ClusterServiceServer, store *fsm.Store, _ *watch.History) *API {
	api := &API{service: service, store: store, fleet: slimcppb.UnimplementedFleetServiceServer{}}
	api.diagnoser = diagnoserOf(service, store)
	if fleet, ok := service.(slimcppb.FleetServiceServer); ok {
		api.fleet = fleet
	}
	// The members are asked over the network, and a dead one must not hold up the map.
	api.Handle("/cluster", serve(make(turns, 1), func(ctx context.Context, _ url.Values) (any, error) {
		return service.ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{})
	}))
	state := make(turns, 1)
	for path, ask := range map[string]query{
		"/status": api.status, "/explain": api.explain, "/help": help,
		"/map":   func(context.Context, url.Values) (any, error) { return newMap(api.latest()), nil },
		"/group": api.group, "/node": api.node, "/link": api.link, "/name": api.name,
		"/groups": api.table((*table).groups), "/nodes": api.table((*table).nodes), "/links": api.table((*table).links),
		"/names": api.table((*table).names), "/instances": api.table((*table).instances), "/routes": api.table((*table).routes),
		"/segments": api.table((*table).segments), "/rules": api.table((*table).rules), "/events": api.table(func(t *table) { t.events(api.fleet) }),
	} {
		api.Handle(path, serve(state, ask))
	}
	api.audit = serve(state, api.table((*table).audit))
	return api
}

// Audit serves the audit list. It needs a higher role, so no path of the API leads to it.
func (api *API) Audit() http.Handler { return api.audit }

func (api *API) table(fill func(*table)) query {
	return func(ctx context.Context, arguments url.Values) (any, error) {
		view := api.latest()
		t := newTable(ctx, view.View, arguments)
		t.diagnosis = view
		fill(t)
		t.close()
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
	return withMentions(api.store.View(), explanation, append(textsOf(explanation.GetFindings()), explanation.GetLines()...))
}

// turns lets one query run at a time.
type turns chan struct{}

// run waits for a turn. The next one starts after a rest as long as this one took, which
// leaves the console half a processor at most.
func (t turns) run(ctx context.Context, do func()) bool {
	select {
	case t <- struct{}{}:
	case <-time.After(turnTimeout):
		return false
	case <-ctx.Done():
		return false
	}
	begun := time.Now()
	defer func() { time.AfterFunc(time.Since(begun), func() { <-t }) }()
	do()
	return true
}

// answer is the encoded result of a query.
type answer struct {
	asked string
	at    time.Time
	body  []byte
	err   error
}

func serve(turn turns, ask query) http.Handler {
	var last answer // guarded by turn
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var got answer
		arrived := time.Now()
		served := turn.run(r.Context(), func() {
			if last.asked != r.URL.RawQuery || arrived.Sub(last.at) > freshFor {
				// Others get this answer, too: it must not end with its first caller.
				ctx, cancel := context.WithTimeout(northbound.Local(context.WithoutCancel(r.Context())), queryTimeout)
				defer cancel()
				last.body, last.err = encode(ask(ctx, r.URL.Query()))
				last.asked, last.at = r.URL.RawQuery, time.Now()
			}
			got = last
		})
		var missing *notFoundError
		switch {
		case !served:
			http.Error(w, "the console is busy", http.StatusServiceUnavailable)
		case errors.As(got.err, &missing):
			body, _ := json.Marshal(missing) // it holds only strings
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

func encode(result any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	if message, ok := result.(proto.Message); ok {
		return protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(message)
	}
	return json.Marshal(result)
}
