package northbound

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/shorten"
	"github.com/slim-cp/slim-cp/keyring"
	"github.com/slim-cp/slim-cp/watch"
)

const (
	// maxShown is up to which length a caller's value stands whole in texts and logs,
	// in bytes: that of the longest group or segment.
	maxShown = 253
	// maxStatusBytes bounds the message of a status. It travels as a header, and one
	// that a client cannot take ends the connection with all its calls.
	maxStatusBytes = 4 << 10
)

// shown is a caller's value as texts and logs show it.
func shown(value string) string { return shorten.Value(value, maxShown) }

// statusText is an error's text as it goes into a status.
func statusText(text string) string {
	const cut = " ..."
	if len(text) <= maxStatusBytes {
		return text
	}
	return shorten.Beginning(text, maxStatusBytes-len(cut)) + cut
}

// Errors of this package. The caller sees their text.
var (
	errArgument     = errors.New("wrong argument")
	errNotFound     = errors.New("not found")
	errNotConnected = errors.New("is not connected")
	errNoAnswer     = errors.New("did not answer")
	errUnconfirmed  = errors.New("no leader confirmed the read")
	errNotProposed  = errors.New("the change was not accepted for the log")
	errUnchanged    = errors.New("the state is as asked already")
	errChangeFailed = errors.New("the cluster was not changed")
	errManySaves    = errors.New("too many snapshots are being saved")
	errManyCalls    = errors.New("too many calls in flight")
	errNeedsForce   = errors.New("the change has to be forced")
	errState        = errors.New("the state does not allow it")
	errRole         = errors.New("the caller lacks a role")
	errStalled      = errors.New("the transfer stands still")
)

// refusal is an error whose text is all that the caller reads; the cause chooses the status code.
func refusal(cause error, text string, args ...any) error {
	return fmt.Errorf("%s%.0w", fmt.Sprintf(text, args...), cause)
}

// argumentError says what is wrong with an argument, and what is accepted.
func argumentError(text string, args ...any) error {
	return refusal(errArgument, text, args...)
}

// withKind makes an error count as one of the table's too, and leaves its text as it is.
func withKind(err, kind error) error {
	return fmt.Errorf("%w%.0w", err, kind)
}

// codeOf is the one table from errors to gRPC codes; the first row that fits
// counts. Internal stands for an error that the caller can do nothing about.
func codeOf(err error) codes.Code {
	for _, row := range []struct {
		err  error
		code codes.Code
	}{
		// Nothing else may be said of a change that may yet take effect, whatever
		// ended the wait for it.
		{cluster.ErrUnknownOutcome, codes.Aborted},
		{errArgument, codes.InvalidArgument},
		{errState, codes.FailedPrecondition},
		{fsm.ErrInvitation, codes.FailedPrecondition},
		{errRole, codes.PermissionDenied},
		{errNotFound, codes.NotFound},
		{fsm.ErrUnknownNode, codes.NotFound},
		{fsm.ErrUnknownGroup, codes.NotFound},
		{fsm.ErrConnected, codes.FailedPrecondition},
		{fsm.ErrFleetChanged, codes.FailedPrecondition},
		{errNoPing, codes.FailedPrecondition},
		{errNotConnected, codes.Unavailable},
		{errNoAnswer, codes.Unavailable},
		{errUnconfirmed, codes.Unavailable},
		{errNotProposed, codes.Unavailable},
		{errManySaves, codes.ResourceExhausted},
		{errManyCalls, codes.ResourceExhausted},
		{watch.ErrTooOld, codes.OutOfRange},
		{watch.ErrStopped, codes.Unavailable},
		{keyring.ErrNoKey, codes.FailedPrecondition},
		{fsm.ErrSecretUnusable, codes.FailedPrecondition},
		{errStalled, codes.Unavailable},
		{fsm.ErrGroupsChanged, codes.Unavailable}, // while the change was made
		{errNeedsForce, codes.FailedPrecondition},
		{fsm.ErrConfigManaged, codes.FailedPrecondition},
		{fsm.ErrDefaultSegment, codes.FailedPrecondition},
		{fsm.ErrUnknownSegment, codes.NotFound},
		{fsm.ErrUnknownEdge, codes.NotFound},
		{fsm.ErrNotSharedSecret, codes.Unimplemented},
		{fsm.ErrShortSecret, codes.InvalidArgument},
		{fsm.ErrManyRequests, codes.ResourceExhausted},
		{fsm.ErrInvalid, codes.InvalidArgument},
		// A snapshot was restored in between.
		{fsm.ErrStaleGeneration, codes.Unavailable},
		{fsm.ErrNotInitialised, codes.Unavailable},
		{cluster.ErrNoLeader, codes.Unavailable},
		{cluster.ErrNotLeader, codes.Unavailable},
		{cluster.ErrShutdown, codes.Unavailable},
		{cluster.ErrOverloaded, codes.ResourceExhausted},
		{cluster.ErrTooLarge, codes.InvalidArgument},
		{cluster.ErrUnknownReplica, codes.NotFound},
		{cluster.ErrMembership, codes.FailedPrecondition},
		{cluster.ErrRemoved, codes.FailedPrecondition},
		{cluster.ErrDuplicate, codes.FailedPrecondition},
		{cluster.ErrWrongCluster, codes.FailedPrecondition},
		{fsm.ErrOldSchema, codes.FailedPrecondition},
		{fsm.ErrOtherCluster, codes.FailedPrecondition},
		{fsm.ErrCutOff, codes.FailedPrecondition},
		{fsm.ErrInactiveSchema, codes.FailedPrecondition},
		{fsm.ErrSnapshot, codes.InvalidArgument},
		{context.Canceled, codes.Canceled},
		{context.DeadlineExceeded, codes.DeadlineExceeded},
		{errChangeFailed, codes.Unavailable},
	} {
		if errors.Is(err, row.err) {
			return row.code
		}
	}
	return codes.Internal
}

// statusOf turns an error into what the caller gets. The text of an error that
// is none of the table's stays in the log.
func (s *Service) statusOf(err error) error {
	code := codeOf(err)
	if code == codes.Internal {
		s.logger.Error("northbound call failed", "error", statusText(err.Error()))
		return status.Error(code, "internal error")
	}
	text := err.Error()
	if errors.Is(err, cluster.ErrMembership) {
		text = strings.TrimPrefix(text, cluster.ErrMembership.Error()+": ") // a kind of error, no reason
	}
	return status.Error(code, statusText(text))
}
