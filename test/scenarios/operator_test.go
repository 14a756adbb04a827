package scenarios_test

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// worldReader gives the operators' API the state of a world.
type worldReader struct{ *world.World }

func (r worldReader) Read(context.Context) (*fsm.View, error) { return r.View(), nil }

// noHeaders stands for the call of a client that does not read the answer's headers.
type noHeaders struct{ grpc.ServerTransportStream }

func (noHeaders) Method() string              { return "" }
func (noHeaders) SetHeader(metadata.MD) error { return nil }

func callContext(t *testing.T) context.Context {
	return grpc.NewContextWithServerTransportStream(t.Context(), noHeaders{})
}

func operatorOf(w *world.World) *northbound.Service {
	return northbound.NewService(northbound.Options{Reader: worldReader{w}})
}

// explainRoute is what "explain route" answers.
func explainRoute(t *testing.T, w *world.World, name, group string) *slimcppb.Explanation {
	t.Helper()
	explanation, err := operatorOf(w).ExplainRoute(callContext(t), &slimcppb.ExplainRouteRequest{Name: name, Group: group})
	if err != nil {
		t.Fatal(err)
	}
	return explanation
}

// expectExplained fails unless a route does not work, and its explanation has the text.
func expectExplained(t *testing.T, w *world.World, name *dataplanepb.Name, group, text string) {
	t.Helper()
	explanation := explainRoute(t, w, world.Key(name).String(), group)
	if lines := strings.Join(explanation.GetLines(), "\n"); explanation.GetWorks() || !strings.Contains(lines, text) {
		t.Errorf("works: %v, and the explanation lacks %q:\n%s", explanation.GetWorks(), text, lines)
	}
}
