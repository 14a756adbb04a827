package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// The gRPC metadata of the northbound API that requests a stale read, and reports the answer's index and age.
const (
	consistencyKey = "slimcp-consistency"
	stale          = "stale"
	indexKey       = "slimcp-index"
	ageKey         = "slimcp-age-ms"
)

// noLeaderReason is the reason in the ErrorInfo of a call that has failed for lack of a leader.
const noLeaderReason = "NO_LEADER"

// staleFlag lets a command show a replica's own copy of the state.
const staleFlag = "stale"

// staleReadAnnotation marks the flag of AddStaleFlag. A command with its own --stale, such as "snapshot save",
// sends the value in its request instead.
const staleReadAnnotation = "stale-read"

// AddStaleFlag gives a command the flag --stale, with which all its calls ask for a stale read.
func AddStaleFlag(command *cobra.Command) {
	command.Flags().Bool(staleFlag, false, "show the replica's own copy, which may be old and needs no leader; its age goes to standard error")
	command.Flags().Lookup(staleFlag).Annotations = map[string][]string{staleReadAnnotation: nil}
}

// WantsStale reports whether the flag of AddStaleFlag is turned on.
func WantsStale(command *cobra.Command) bool {
	flag := command.Flags().Lookup(staleFlag)
	if flag == nil {
		return false
	}
	_, isStaleRead := flag.Annotations[staleReadAnnotation]
	return isStaleRead && flag.Value.String() == "true"
}

// WithStaleHint points to --stale if a command that has the flag has failed for lack of a leader.
func WithStaleHint(command *cobra.Command, err error) error {
	var call *callError
	if flag := command.Flags().Lookup(staleFlag); flag == nil || flag.Changed || !errors.As(err, &call) || !lacksLeader(call.cause) {
		return err
	}
	return fmt.Errorf("%w; with --stale this command needs no leader", err)
}

// lacksLeader reports whether a replica has refused a call for lack of a leader.
func lacksLeader(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, ok := detail.(*errdetails.ErrorInfo)
		return ok && info.GetReason() == noLeaderReason
	})
}

// staleReadInfo records the log index and the age of a stale answer, from the response headers.
type staleReadInfo struct {
	header atomic.Pointer[metadata.MD] // the last response header that has an index
}

// StaleContext returns a context whose calls ask for a stale read.
func StaleContext(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, consistencyKey, stale)
}

// printAge prints the index and the maximum age of the answer, if the server reported an index.
func (f *staleReadInfo) printAge(w io.Writer) {
	header := f.header.Load()
	if header == nil {
		return
	}
	age := "an unknown time"
	if ms, err := strconv.ParseInt(strings.Join(header.Get(ageKey), ","), 10, 64); err == nil {
		age = (time.Duration(ms) * time.Millisecond).String()
	}
	fmt.Fprintf(w, "As of index %s, at most %s old\n", output.Printable(header.Get(indexKey)[0]), age)
}

func (f *staleReadInfo) record(event stats.RPCStats) {
	if in, ok := event.(*stats.InHeader); ok && len(in.Header.Get(indexKey)) > 0 {
		f.header.Store(&in.Header)
	}
}
