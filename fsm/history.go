package fsm

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/shorten"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// MaxHistory is how many changes are remembered.
	MaxHistory = 1000
	// maxChangeText bounds each text of one, in bytes.
	maxChangeText = 2048
)

// ChangeRecord is a change that somebody asked for, and what became of it.
type ChangeRecord struct {
	Position
	At time.Time
	// Identity is who asked, empty if that was not proved, and Proof how it was.
	Identity, Proof, Address string
	Action, Subject          string
	RequestID                string
	ErrorName                string // empty: it succeeded
}

// History returns the last changes, the oldest first; the caller must not change it.
func (t *tables) History() []*ChangeRecord { return t.history }

// noteChange remembers a command that says what somebody asked for. Commands that are sent
// again, or that were delivered before, are no changes.
func (a *applier) noteChange(result Result) {
	from := a.command.GetCaller()
	if a.meta.ActiveSchema < HistorySchema || from.GetAction() == "" || result.Repeated || !keeps(result.Err) {
		return
	}
	kept := a.history
	if len(kept) >= MaxHistory {
		// Those who prove no name, so anybody, must not push out what others did.
		oldest := max(0, slices.IndexFunc(kept, func(change *ChangeRecord) bool { return change.Identity == "" }))
		if oldest == 0 {
			kept = kept[1:]
		} else {
			kept = append(append(make([]*ChangeRecord, 0, len(kept)), kept[:oldest]...), kept[oldest+1:]...)
		}
	}
	a.history = append(kept, &ChangeRecord{
		Position: a.position, At: a.now(),
		Identity: changeText(from.GetIdentity()), Proof: changeText(from.GetProof()), Address: changeText(from.GetAddress()),
		Action: changeText(from.GetAction()), Subject: changeText(from.GetSubject()),
		RequestID: changeText(a.command.GetRequestId()), ErrorName: ErrorName(result.Err),
	})
}

func changeText(text string) string { return shorten.Text(text, maxChangeText, "") }

// Proto returns the record as snapshots and operators get it.
func (r *ChangeRecord) Proto() *slimcppb.ChangeRecord {
	return &slimcppb.ChangeRecord{
		Index: r.Index, Position: r.Command, TimeUnixNanos: timeToProto(r.At),
		Caller: &slimcppb.Caller{
			Identity: r.Identity, Proof: r.Proof, Address: r.Address, Action: r.Action, Subject: r.Subject,
		},
		RequestId: r.RequestID, ErrorName: r.ErrorName,
	}
}

func changeFromProto(record *slimcppb.ChangeRecord) *ChangeRecord {
	from := record.GetCaller()
	return &ChangeRecord{
		Position: Position{Index: record.GetIndex(), Command: record.GetPosition()}, At: timeFromProto(record.GetTimeUnixNanos()),
		Identity: from.GetIdentity(), Proof: from.GetProof(), Address: from.GetAddress(), Action: from.GetAction(), Subject: from.GetSubject(),
		RequestID: record.GetRequestId(), ErrorName: record.GetErrorName(),
	}
}
