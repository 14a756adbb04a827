package tracing

import (
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestSpanSaysWhyACommandFailed(t *testing.T) {
	long := strings.Repeat("x", maxTextChars)
	for problem, want := range map[string]sdk.Status{
		"":         {},
		"refused":  {Code: codes.Error, Description: "refused"},
		long + "y": {Code: codes.Error, Description: long},
	} {
		spans := tracetest.NewSpanRecorder()
		provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans), sdk.WithSampler(sdk.AlwaysSample()))
		tracer := &Tracer{provider: provider, tracer: provider.Tracer("test")}
		tracer.Answered(Change{}, "set routes", "a/1", "org/ns/app", time.Now(), problem)
		tracer.Close(t.Context())
		if got := spans.Ended()[0].Status(); got != want {
			t.Errorf("%v, want %v", got, want)
		}
	}
}
