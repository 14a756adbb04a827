package console

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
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

// API serves the data of the console.
type API struct{ http.ServeMux }

// NewAPI returns the API of one replica.
func NewAPI(service slimcppb.ClusterServiceServer, store *fsm.Store, history *watch.History) *API {
	api := &API{}
	// The members are asked over the network, and a dead one must not hold up the map.
	api.serve("/cluster", make(turns, 1), func(ctx context.Context, _ url.Values) (any, error) {
		return service.ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{})
	})
	state := make(turns, 1)
	api.serve("/status", state, func(ctx context.Context, _ url.Values) (any, error) {
		return service.Convergence(ctx, &slimcppb.ConvergenceRequest{})
	})
	api.serve("/explain", state, func(ctx context.Context, a url.Values) (any, error) {
		if a.Has("name") {
			return service.ExplainRoute(ctx, &slimcppb.ExplainRouteRequest{Name: a.Get("name"), Group: a.Get("group")})
		}
		return service.ExplainLink(ctx, &slimcppb.ExplainLinkRequest{GroupA: a.Get("a"), GroupB: a.Get("b")})
	})
	api.serve("/map", state, func(context.Context, url.Values) (any, error) { return newMap(store.View()), nil })
	for path, fill := range map[string]func(*table, *fsm.View){
		"/nodes": (*table).nodes, "/links": (*table).links, "/names": (*table).names, "/routes": (*table).routes,
		"/events": func(t *table, _ *fsm.View) { t.events(history) },
	} {
		api.serve(path, state, func(ctx context.Context, a url.Values) (any, error) {
			t := newTable(ctx, a)
			fill(t, store.View())
			return t, nil
		})
	}
	return api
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

func (api *API) serve(path string, turn turns, ask query) {
	var last answer // guarded by turn
	api.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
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
		switch {
		case !served:
			http.Error(w, "the console is busy", http.StatusServiceUnavailable)
		case got.err != nil:
			http.Error(w, status.Convert(got.err).Message(), http.StatusBadRequest)
		default:
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("X-Content-Type-Options", "nosniff")
			w.Header().Set("Cache-Control", "no-store")
			_, _ = w.Write(got.body) // the caller may be gone
		}
	})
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
