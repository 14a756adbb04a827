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

// Change identifies a traced change: the part of one Raft log entry that came from one node.
type Change struct {
	ClusterID string
	Index     uint64
	Node      string
}

// Tracer records spans. Its methods do not block: spans are dropped if the export queue is full. A nil
// Tracer records nothing.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
}

// Committed records the root span of a change, from its arrival on the node's stream until now. what is
// the span's name. subject is the first SLIM name or the link that the change concerns, if there is
// one.
func (t *Tracer) Committed(change Change, what, subject string, arrived time.Time) {
	if t == nil {
		return
	}
	ctx := context.WithValue(context.Background(), rootKey{}, change.rootSpanContext())
	t.startSpan(ctx, what, trace.SpanKindServer, arrived, change.Index, change.Node, subject).End()
}

// Answered records the span of a command that a change caused, from when it was sent to a node until
// now. problem is the reason why it failed, or "" if the node acknowledged it.
func (t *Tracer) Answered(cause Change, what, node, subject string, sent time.Time, problem string) {
	if t == nil {
		return
	}
	ctx := trace.ContextWithRemoteSpanContext(context.Background(), cause.rootSpanContext())
	span := t.startSpan(ctx, what, trace.SpanKindClient, sent, cause.Index, node, subject)
	if problem != "" {
		span.SetStatus(codes.Error, fmt.Sprintf("%.*s", maxTextChars, problem))
	}
	span.End()
}

func (t *Tracer) startSpan(ctx context.Context, what string, kind trace.SpanKind, at time.Time, index uint64, node, subject string) trace.Span {
	_, span := t.tracer.Start(ctx, what, trace.WithSpanKind(kind), trace.WithTimestamp(at), trace.WithAttributes(
		attribute.Int64("slim.index", int64(index)), attribute.String("slim.node", node),
		attribute.String("slim.subject", fmt.Sprintf("%.*s", maxTextChars, subject))))
	return span
}

// maxTextChars limits the length of a text that a node can put into a span.
const maxTextChars = 512

// rootSpanContext returns the ids of a change's root span.
func (c Change) rootSpanContext() trace.SpanContext {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %s", c.ClusterID, c.Index, c.Node))
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID(sum[:16]), SpanID: trace.SpanID(sum[16:24])})
}

type rootKey struct{}

// idGenerator gives a root span the ids that are derived from its change. Other spans get random ids.
type idGenerator struct{}

// NewIDs implements sdk.IDGenerator.
func (idGenerator) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	root, _ := ctx.Value(rootKey{}).(trace.SpanContext)
	return root.TraceID(), root.SpanID()
}

// NewSpanID implements sdk.IDGenerator.
func (idGenerator) NewSpanID(context.Context, trace.TraceID) (id trace.SpanID) {
	_, _ = rand.Read(id[:]) // it never fails
	return id
}
