package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/text/shorten"
	"github.com/slim-cp/slim-cp/internal/text/unicode15"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// MaxRequestIDBytes bounds the id of an operator's request.
	MaxRequestIDBytes = 128
	// MaxRequests is the most results of operators' requests that the state keeps. A further request is
	// refused with ErrManyRequests.
	MaxRequests = 100_000
	// maxExpiredRequestsPerProbe is the most stored results of requests that one Probe command removes,
	// so that applying an entry stays fast.
	maxExpiredRequestsPerProbe = 10_000
	// Under schema 1 the state keeps the newest schema1MaxRequests results, each for at most
	// schema1MaxRequestAge log entries.
	schema1MaxRequests   = 10_000
	schema1MaxRequestAge = 1_000_000
	// maxRequestErrorBytes is the maximum length of a stored error text.
	maxRequestErrorBytes = 1024
)

// ErrManyRequests refuses a command because the table of results is full: without a stored result it
// could take effect twice. The command has no effect, and can be retried later.
var ErrManyRequests = errors.New("too many requests in the last minute")

// request is the stored result of an operator's command. It makes the command take effect once, however
// often it is delivered (protocol X1).
type request struct {
	id     string
	index  uint64
	nodeID string
	linkID string
	epoch  uint64
	// errorName and errorText are the stable name and the message of the result's error.
	errorName string
	errorText string
	// payloadHash is the hash of the command's payload, or 0 if it is not known.
	payloadHash uint64
}

// requestByID and requestByAge are the rows of the two tables of requests. They store the sort key
// inline, so that most comparisons follow no pointer. Ids are random, and following a pointer for each
// comparison would be most of the cost of an operator's command.
type requestByID struct {
	idHash uint64 // hash of the request id
	*request
}

type requestByAge struct {
	index uint64
	*request
}

func (r *request) byID() requestByID {
	return requestByID{idHash: xxhash.Sum64String(r.id), request: r}
}
func (r *request) byAge() requestByAge { return requestByAge{index: r.index, request: r} }

func lessRequestByID(a, b requestByID) bool {
	if a.idHash != b.idHash {
		return a.idHash < b.idHash
	}
	return a.id < b.id
}

func lessRequestByAge(a, b requestByAge) bool {
	if a.index != b.index {
		return a.index < b.index
	}
	return a.id < b.id
}

func (r *request) result() Result {
	return Result{
		Err: NamedError(r.errorName, r.errorText), Index: r.index,
		NodeID: r.nodeID, LinkID: r.linkID, Epoch: r.epoch, Repeated: true,
	}
}

// payloadHash returns a hash of what a command requests, regardless of who sent it and when. It is
// never 0. It covers the payload's type, since the payloads of many commands consist of just one name.
// Replicas of different builds must agree on it, and so on protobuf's encoding: the golden files detect
// a release that encodes differently.
func payloadHash(command *slimcppb.Command) uint64 {
	payload := &slimcppb.Command{Payload: command.GetPayload()}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(payload)
	if err != nil { // invalid UTF-8, which no log entry can contain
		return 1
	}
	return max(1, xxhash.Sum64(encoded))
}

// applyOnce runs a command that carries a request id. If the id has been seen before, it changes
// nothing and returns the first result. It refuses an id that was used with another payload, since the
// stored result belongs to another change.
func (a *applier) applyOnce(id string, run func() Result) Result {
	if len(id) > MaxRequestIDBytes {
		return Result{Err: fmt.Errorf("%w: request id of %d bytes, at most %d are accepted", ErrInvalid, len(id), MaxRequestIDBytes)}
	}
	a.expireRequests()
	payload := payloadHash(a.command)
	if known, ok := a.requests.get((&request{id: id}).byID()); ok {
		if known.payloadHash != 0 && known.payloadHash != payload {
			return Result{Err: fmt.Errorf("%w: request id %s was used for another change", ErrInvalid, unicode15.Quote(id))}
		}
		return known.result()
	}
	if a.leaderExpiresRequests() && a.requests.len() >= MaxRequests {
		return Result{Err: fmt.Errorf("%w: %d results are remembered", ErrManyRequests, MaxRequests)}
	}
	result := run()
	if isFinalResult(result.Err) {
		a.setRequest(&request{
			id: id, index: a.index(), nodeID: result.NodeID, linkID: result.LinkID, epoch: result.Epoch,
			errorName: ErrorName(result.Err), errorText: truncatedErrorText(result.Err), payloadHash: payload,
		})
	}
	return result
}

// isFinalResult reports whether a command's error, which may be nil, is final. After any other error
// the caller sends the same command again, with the same request id.
func isFinalResult(err error) bool {
	passing := []error{ErrSchema, ErrNotInitialised, ErrStaleGeneration, ErrStaleTerm, ErrGroupsChanged}
	return !slices.ContainsFunc(passing, func(target error) bool { return errors.Is(err, target) })
}

// truncatedErrorText returns the part of an error's text that is stored. The text may quote the
// command, and so be long.
func truncatedErrorText(err error) string {
	if err == nil {
		return ""
	}
	return shorten.Beginning(err.Error(), maxRequestErrorBytes)
}

// leaderExpiresRequests reports whether the results of requests are kept until the leader expires them
// with a Probe command. Under schema 1, newer results evict them instead.
func (a *applier) leaderExpiresRequests() bool { return a.meta.ActiveSchema >= historySchema }

// setRequest stores a result. Under schema 1 it evicts the oldest result if there are too many.
func (a *applier) setRequest(added *request) {
	if known, ok := a.requests.get(added.byID()); ok {
		a.removeRequest(known.request)
	}
	if !a.leaderExpiresRequests() && a.requests.len() >= schema1MaxRequests {
		if oldest, ok := a.requestOrder.first(); ok {
			a.removeRequest(oldest.request)
		}
	}
	a.requests.set(added.byID())
	a.requestOrder.set(added.byAge())
}

// applyProbe records how far the replicas' logs reach, and removes the results of requests that the
// leader has found old enough.
func (a *applier) applyProbe(command *slimcppb.Probe) Result {
	if a.meta.ActiveSchema >= historySchema {
		a.recordConfirmedIndexes(command.GetConfirmed())
	}
	for range maxExpiredRequestsPerProbe {
		oldest, ok := a.requestOrder.first()
		if !ok || oldest.index > command.GetForgetRequests() {
			break
		}
		a.removeRequest(oldest.request)
	}
	return Result{}
}

// OldestRequest returns the log index of the oldest stored result of a request, or false if there is none.
func (t *tables) OldestRequest() (index uint64, ok bool) {
	oldest, ok := t.requestOrder.first()
	return oldest.index, ok
}

func (a *applier) removeRequest(old *request) {
	a.requests.delete(old.byID())
	a.requestOrder.delete(old.byAge())
}

// expireRequests removes the results that are more than schema1MaxRequestAge entries old. It does
// nothing after schema 1.
func (a *applier) expireRequests() {
	for !a.leaderExpiresRequests() {
		oldest, ok := a.requestOrder.first()
		if !ok || oldest.index+schema1MaxRequestAge >= a.index() {
			return
		}
		a.removeRequest(oldest.request)
	}
}

func (r *request) proto() *slimcppb.RequestRecord {
	return &slimcppb.RequestRecord{
		RequestId: r.id, Index: r.index, NodeId: r.nodeID, LinkId: r.linkID, Epoch: r.epoch,
		ErrorName: r.errorName, Error: r.errorText, PayloadHash: r.payloadHash,
	}
}

func requestFromProto(record *slimcppb.RequestRecord) *request {
	return &request{
		id: record.GetRequestId(), index: record.GetIndex(), nodeID: record.GetNodeId(), linkID: record.GetLinkId(),
		epoch: record.GetEpoch(), errorName: record.GetErrorName(), errorText: record.GetError(),
		payloadHash: record.GetPayloadHash(),
	}
}
