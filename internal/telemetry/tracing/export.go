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

// Options configures the export of spans.
type Options struct {
	Address string            // host:port of a collector's OTLP/gRPC port
	TLS     *tls.Config       // nil: plaintext
	Headers map[string]string // if empty, OTEL_EXPORTER_OTLP_HEADERS is used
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
	if len(options.Headers) > 0 { // Even an empty map would replace the headers from the environment.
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
		sdk.WithBatcher(loggingExporter{exporter, options.Logger.With("endpoint", options.Address)}, sdk.WithBatchTimeout(exportInterval)),
		sdk.WithResource(resource.NewSchemaless(attributes...)), sdk.WithIDGenerator(idGenerator{}), sdk.WithSampler(sdk.TraceIDRatioBased(options.Ratio)))
	return &Tracer{provider: provider, tracer: provider.Tracer("slim-cp")}, nil
}

// Close sends the last spans. It blocks for a second at most.
func (t *Tracer) Close(ctx context.Context) {
	if t == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	_ = t.provider.Shutdown(ctx) // an unreachable collector must not keep the process from exiting
}

// loggingExporter reports export failures in the replica's log, which rate-limits repeats, instead of
// through OpenTelemetry's global error handler.
type loggingExporter struct {
	sdk.SpanExporter
	logger hclog.Logger
}

// ExportSpans implements sdk.SpanExporter.
func (l loggingExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	if err := l.SpanExporter.ExportSpans(ctx, spans); err != nil {
		l.logger.Warn("cannot export traces", "spans", len(spans), "error", fmt.Sprintf("%.*s", maxTextChars, err))
	}
	return nil
}
