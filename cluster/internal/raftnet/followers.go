package raftnet

import (
	"sync"
	"time"

	metrics "github.com/hashicorp/go-metrics/compat"
	"github.com/hashicorp/raft"
)

// Followers decides which of a leader's requests wait in the transport: those to a follower that is idle
// (idle.go) or down (down.go). The library must get its log through Logs, and be passed to Observe.
type Followers struct {
	idle *idleFollowers
	down *downFollowers

	mu sync.Mutex
	// failedInstalls counts the snapshots that each follower has not taken since the last one that it did.
	failedInstalls map[raft.ServerID]int
}

// NewFollowers returns the Followers of a replica with the given timeouts of the library.
func NewFollowers(lease, heartbeatTimeout time.Duration) *Followers {
	return &Followers{idle: newIdleFollowers(lease, heartbeatTimeout), down: newDownFollowers(), failedInstalls: map[raft.ServerID]int{}}
}

// Logs wraps the log, so that waiting requests return when there are entries to send.
func (f *Followers) Logs(logs raft.LogStore) raft.LogStore {
	return notifyingLogs{logs, f.idle.onStored}
}

// Observe makes waiting requests return when the library stops leading, removes a member or shuts down.
func (f *Followers) Observe(library *raft.Raft) {
	// The library calls the filter at once, whereas it drops an observation for a channel that is full.
	library.RegisterObserver(raft.NewObserver(nil, false, func(observation *raft.Observation) bool {
		switch observation.Data.(type) {
		case raft.RaftState:
			f.idle.onRoleChanged()
			f.down.forgetAll()
		case raft.PeerObservation: // The change of members is an entry, which has ended the wait for idle followers.
			f.down.forgetAll()
		}
		return false
	}))
}

// appendEntries calls send when the request is due, or else answers it. isNeeded reports whether this
// replica still replicates to the follower.
func (f *Followers) appendEntries(
	id raft.ServerID, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse, isNeeded func() bool, send func() error,
) error {
	if isHeartbeat(request) {
		f.idle.pace(id)
	} else if repeated := f.idle.hold(id, request); repeated != nil {
		*response = *repeated
		return nil
	} else {
		f.down.awaitReturn(id, isNeeded)
	}
	sentAt := time.Now()
	var err error
	if isHeartbeat(request) {
		err = timeSend(id, send, "heartbeat")
		f.down.recordHeartbeat(id, err == nil)
	} else {
		err = timeSend(id, send, "appendEntries", "rpc")
	}
	if err == nil && response.Success {
		f.idle.recordSuccess(id, request, response, sentAt)
	} else {
		f.idle.forget(id)
	}
	return err
}

// installSnapshot calls send once the follower is not down.
func (f *Followers) installSnapshot(id raft.ServerID, isNeeded func() bool, send func() error) error {
	f.down.awaitReturn(id, isNeeded)
	defer f.idle.recordSnapshot(id)
	err := timeSend(id, send, "installSnapshot")
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failedInstalls[id]++; err == nil {
		delete(f.failedInstalls, id)
	}
	return err
}

// ForgetFailedInstalls begins the count of failed installations anew.
func (f *Followers) ForgetFailedInstalls() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.failedInstalls)
}

// FailedInstalls returns how many snapshots a follower has failed to take in a row.
func (f *Followers) FailedInstalls(id string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failedInstalls[raft.ServerID(id)]
}

// timeSend calls send, and reports its time if it succeeds. Package metrics exports that time in place of
// the library's raft.replication.NAME, which includes the wait before the call.
func timeSend(id raft.ServerID, send func() error, name ...string) error {
	began := time.Now()
	err := send()
	if err == nil {
		key := append([]string{"raftnet", "replication"}, name...)
		metrics.MeasureSinceWithLabels(key, began, []metrics.Label{{Name: "peer_id", Value: string(id)}})
	}
	return err
}

// notifyingLogs is a log that reports the last index of each write.
type notifyingLogs struct {
	raft.LogStore
	onStored func(lastIndex uint64)
}

// StoreLog implements raft.LogStore.
func (l notifyingLogs) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l notifyingLogs) StoreLogs(entries []*raft.Log) error {
	err := l.LogStore.StoreLogs(entries)
	if err == nil && len(entries) > 0 {
		l.onStored(entries[len(entries)-1].Index)
	}
	return err
}
