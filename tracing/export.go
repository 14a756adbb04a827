package tracing

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

const (
	// exportInterval is the longest that a span waits to be sent.
	exportInterval = time.Second
	// flushTimeout bounds the wait for the collector when a replica stops.
	flushTimeout = time.Second
)

// Options say where spans go.
type Options struct {
	Address string            // host:port of a collector's OTLP/gRPC port
	TLS     *tls.Config       // nil: plaintext
	Headers map[string]string // none: those of OTEL_EXPORTER_OTLP_HEADERS
	// Resource describes this replica; empty values are left out.
	Resource map[string]string
	// Ratio is the share of changes that are traced. Replicas with the same ratio choose
	// the same changes.
	Ratio  float64
	Logger hclog.Logger
}

// New returns a tracer that exports in the background. It does not wait for the collector.
func New(ctx context.Context, options Options) (*Tracer, error) {
	transport := insecure.NewCredentials()
	if options.TLS != nil {
		transport = credentials.NewTLS(options.TLS)
	}
	settings := []otlptracegrpc.Option{otlptracegrpc.WithEndpoint(options.Address), otlptracegrpc.WithTLSCredentials(transport)}
	if len(options.Headers) > 0 { // Even none would replace those of the environment.
		settings = append(settings, otlptracegrpc.WithHeaders(options.Headers))
	}
	exporter, err := otlptracegrpc.New(ctx, settings...)
	if err != nil {
		return nil, fmt.Errorf("export traces to %s: %w", options.Address, err)
	}
	var attributes []attribute.KeyValue
	for key, value := range options.Resource {
		if value != "" {
			attributes = append(attributes, attribute.String(key, value))
		}
	}
	provider := sdk.NewTracerProvider(
		sdk.WithBatcher(logged{exporter, options.Logger.With("endpoint", options.Address)}, sdk.WithBatchTimeout(exportInterval)),
		sdk.WithResource(resource.NewSchemaless(attributes...)), sdk.WithIDGenerator(ids{}), sdk.WithSampler(sdk.TraceIDRatioBased(options.Ratio)))
	return &Tracer{provider: provider, tracer: provider.Tracer("slim-cp")}, nil
}

// Close sends the last spans. It blocks for a second at most.
func (t *Tracer) Close(ctx context.Context) {
	if t == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	_ = t.provider.Shutdown(ctx) // a collector that is down must not keep the process
}

// logged reports failures in the replica's log, where repeats are counted, and not through
// the library's global handler.
type logged struct {
	sdk.SpanExporter
	logger hclog.Logger
}

// ExportSpans implements sdk.SpanExporter.
func (l logged) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	if err := l.SpanExporter.ExportSpans(ctx, spans); err != nil {
		l.logger.Warn("cannot export traces", "spans", len(spans), "error", fmt.Sprintf("%.*s", maxText, err))
	}
	return nil
}
