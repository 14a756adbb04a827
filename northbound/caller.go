package northbound

import (
	"context"
	"strings"

	"github.com/google/uuid"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/caller"
	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// RequestIDKey is set by a caller that may send a change again: a change with the
// id of an earlier one is made once and answered like that one (protocol X1).
const RequestIDKey = "slimcp-request-id"

// fromReplica reports whether a call came over the cluster port.
func fromReplica(ctx context.Context) bool { return cluster.CallerReplica(ctx) != "" }

// callerOf says who calls, as the log of the cluster has it.
func callerOf(ctx context.Context, action string, subject []any) *slimcppb.Caller {
	c, _ := caller.FromContext(ctx)
	return &slimcppb.Caller{Identity: c.Name, Proof: c.Proof.String(), Address: c.Address, Action: action, Subject: subjectText(subject)}
}

// onBehalf returns the context of a call to another replica: with who asked for
// it, and what that caller wants.
func onBehalf(ctx context.Context) context.Context {
	var pairs []string
	if c, ok := caller.FromContext(ctx); ok {
		if header, err := c.Header(); err == nil { // always
			pairs = append(pairs, caller.HeaderKey, header)
		}
	}
	for _, key := range []string{RequestIDKey, ConsistencyKey} {
		if value := lastValue(ctx, key); value != "" {
			pairs = append(pairs, key, value)
		}
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...)
}

// requestID returns the id that the caller gave its change, or a new one.
func requestID(ctx context.Context) (string, error) {
	given := lastValue(ctx, RequestIDKey)
	switch {
	case given == "":
		return uuid.NewString(), nil
	case len(given) > fsm.MaxRequestIDBytes || strings.ContainsFunc(given, func(r rune) bool { return r <= ' ' || r > '~' }):
		return "", argumentError("%s: accepted are 1 to %d printable ASCII characters without spaces", RequestIDKey, fsm.MaxRequestIDBytes)
	}
	return given, nil
}

func lastValue(ctx context.Context, key string) string {
	values := metadata.ValueFromIncomingContext(ctx, key)
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}
