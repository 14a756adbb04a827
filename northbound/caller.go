package northbound

import (
	"context"
	"slices"
	"strings"

	"github.com/google/uuid"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth/caller"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// RequestIDKey is the metadata key for the id of a change that its caller may send again. A change with
// the id of an earlier change is made only once, and gets the same answer (protocol X1).
const RequestIDKey = "slimcp-request-id"

// isCallFromReplica reports whether a call came over the cluster port.
func isCallFromReplica(ctx context.Context) bool { return cluster.CallerReplica(ctx) != "" }

// isOwnCommand reports whether a call comes from the command slim-cp, and not from slimctl or a program.
func isOwnCommand(ctx context.Context) bool {
	return slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, "user-agent"), func(agent string) bool {
		return strings.HasPrefix(agent, "slim-cp ")
	})
}

// callerForAuditLog returns who made a call, what action it requested and on what, in the form that a
// command of the Raft log stores.
func callerForAuditLog(ctx context.Context, action string, subject []any) *slimcppb.Caller {
	c, _ := caller.FromContext(ctx)
	return &slimcppb.Caller{Identity: c.Name, Proof: c.AuthMethod.String(), Address: c.Address, Action: action, Subject: formatKeyValues(subject)}
}

// forwardingContext returns the context for forwarding a call to another replica. It carries the
// original caller, the request id and the requested consistency.
func forwardingContext(ctx context.Context) context.Context {
	var pairs []string
	if c, ok := caller.FromContext(ctx); ok {
		if header, err := c.Header(); err == nil { // only an invalid caller has no header
			pairs = append(pairs, caller.HeaderKey, header)
		}
	}
	for _, key := range []string{RequestIDKey, ConsistencyKey} {
		if value := lastHeaderValue(ctx, key); value != "" {
			pairs = append(pairs, key, value)
		}
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...)
}

// requestID returns the id that the caller gave its change, or a new one.
func requestID(ctx context.Context) (string, error) {
	given := lastHeaderValue(ctx, RequestIDKey)
	switch {
	case given == "":
		return uuid.NewString(), nil
	case len(given) > fsm.MaxRequestIDBytes || strings.ContainsFunc(given, func(r rune) bool { return r <= ' ' || r > '~' }):
		return "", argumentError("%s: accepted are 1 to %d printable ASCII characters without spaces", RequestIDKey, fsm.MaxRequestIDBytes)
	}
	return given, nil
}

func lastHeaderValue(ctx context.Context, key string) string {
	values := metadata.ValueFromIncomingContext(ctx, key)
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}
