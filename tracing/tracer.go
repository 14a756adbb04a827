package tracing

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// Change identifies what one node put into one log entry.
type Change struct {
	ClusterID string
	Index     uint64
	Node      string
}

// Tracer records spans. Its methods do not block: spans that find no room are dropped.
// A nil Tracer records nothing.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
}

// Committed records the root span of a change: from its arrival on the node's stream until
// now. subject is the first name or the link that it is about, if any.
func (t *Tracer) Committed(change Change, what, subject string, arrived time.Time) {
	if t == nil {
		return
	}
	ctx := context.WithValue(context.Background(), rootKey{}, change.root())
	t.start(ctx, what, trace.SpanKindServer, arrived, change.Index, change.Node, subject).End()
}

// Answered records a command that a change caused: from when it was sent to a node until
// now. problem is why it failed, "" if the node acknowledged it.
func (t *Tracer) Answered(cause Change, what, node, subject string, sent time.Time, problem string) {
	if t == nil {
		return
	}
	ctx := trace.ContextWithRemoteSpanContext(context.Background(), cause.root())
	span := t.start(ctx, what, trace.SpanKindClient, sent, cause.Index, node, subject)
	if problem != "" {
		span.SetStatus(codes.Error, fmt.Sprintf("%.*s", maxText, problem))
	}
	span.End()
}

func (t *Tracer) start(ctx context.Context, what string, kind trace.SpanKind, at time.Time, index uint64, node, subject string) trace.Span {
	_, span := t.tracer.Start(ctx, what, trace.WithSpanKind(kind), trace.WithTimestamp(at), trace.WithAttributes(
		attribute.Int64("slim.index", int64(index)), attribute.String("slim.node", node),
		attribute.String("slim.subject", fmt.Sprintf("%.*s", maxText, subject))))
	return span
}

// maxText bounds what a node can put into a span, in characters.
const maxText = 512

// root returns the ids of a change's root span.
func (c Change) root() trace.SpanContext {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %s", c.ClusterID, c.Index, c.Node))
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID(sum[:16]), SpanID: trace.SpanID(sum[16:24])})
}

type rootKey struct{}

// ids gives a root span the ids of its change.
type ids struct{}

// NewIDs implements sdk.IDGenerator.
func (ids) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	root, _ := ctx.Value(rootKey{}).(trace.SpanContext)
	return root.TraceID(), root.SpanID()
}

// NewSpanID implements sdk.IDGenerator.
func (ids) NewSpanID(context.Context, trace.TraceID) (id trace.SpanID) {
	_, _ = rand.Read(id[:]) // it never fails
	return id
}
