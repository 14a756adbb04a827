package datadir

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/slim-cp/slim-cp/cluster/raftlog"
)

// The term and the vote have no checksums, and cannot get any: version 0.8.0 refuses a longer value, and
// a second value would take a second commit in every election. So the term is checked against bounds,
// and the vote is not relied on.
//
//   - The term is at least that of the vote and of the last entry. A term that has dropped to that bound
//     is harmless, since the replica has promised nothing in a later one.
//   - The term is at most the identity's MaxTerm, which has a checksum. A term that has risen to that
//     bound costs one election.
//   - A replica gives no new vote in the term in which it has started.

// The keys of Raft's stable store.
var (
	keyCurrentTerm = []byte("CurrentTerm")
	keyVoteTerm    = []byte("LastVoteTerm")
	keyVote        = []byte("LastVoteCand")
)

const (
	// termReserve is how far MaxTerm is set above the term, so that few elections write the identity.
	termReserve = 64
	// maxTermsWithoutEntry bounds the term above that of the last entry, if an older version has used
	// the directory last and so there is no MaxTerm. At two elections a second, so many take four years.
	maxTermsWithoutEntry = 1 << 28
)

// storedNumber returns a number of the stable store, or 0 if it was never written.
func (d *Dir) storedNumber(key []byte) (uint64, error) {
	value, err := d.Log.Stable.GetUint64(key)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return 0, nil
	}
	return value, err
}

// checkTerm returns the stored term, or an error that wraps errDamaged if it is out of its bounds. The
// whole cluster would take over a term that is too high, and a replica whose term is too low could
// follow a deposed leader.
func (d *Dir) checkTerm() (term uint64, err error) {
	term, termErr := d.storedNumber(keyCurrentTerm)
	voteTerm, voteErr := d.storedNumber(keyVoteTerm)
	if err := errors.Join(termErr, voteErr); err != nil {
		return 0, fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	lastTerm := d.snapshots.newest().Term
	if last, err := d.Log.Logs.LastIndex(); err == nil { // Raft reports an entry that cannot be read.
		entryTerm, _ := d.TermAt(last)
		lastTerm = max(lastTerm, entryTerm)
	}
	highest := d.get().MaxTerm
	if highest == 0 {
		highest = lastTerm + maxTermsWithoutEntry
	}
	if lowest := max(lastTerm, voteTerm); term < lowest || term > highest {
		return 0, fmt.Errorf("%w: %s is %w, or does not belong to the other files: its term is %d, and must be from %d to %d; %s",
			raftlog.ErrFailed, d.root.path(raftlog.FileName), errDamaged, term, lowest, highest, SetAsideAdvice)
	}
	return term, nil
}

// TermAt returns the term of a log entry. ok is false if the log lacks the entry, or it cannot be read.
func (d *Dir) TermAt(index uint64) (term uint64, ok bool) {
	var entry raft.Log
	if d.Log.Logs.GetLog(index, &entry) != nil {
		return 0, false
	}
	return entry.Term, true
}

// termStore is the stable store of a running replica. It keeps the identity's MaxTerm above the term,
// and reads the vote from memory. Only Raft's main loop uses the vote.
type termStore struct {
	raft.StableStore
	identity *Identity
	voteTerm uint64
	vote     []byte
}

// unknownCandidate stands for a vote that the replica may have given. No replica has that id.
var unknownCandidate = []byte("?")

// newTermStore wraps the stable store of a replica that starts in a term. If the store has no vote of
// that term, the vote may have been lost. So the replica acts as if it had voted for somebody else. That
// delays an election only if the replica restarts in the middle of it.
func (d *Dir) newTermStore(term uint64) *termStore {
	s := &termStore{StableStore: d.Log.Stable, identity: d.Identity, voteTerm: term, vote: unknownCandidate}
	if voteTerm, err := d.storedNumber(keyVoteTerm); err == nil && voteTerm == term {
		if vote, err := d.Log.Stable.Get(keyVote); err == nil && len(vote) > 0 {
			s.vote = vote
		}
	}
	return s
}

// GetUint64 implements raft.StableStore.
func (s *termStore) GetUint64(key []byte) (uint64, error) {
	if bytes.Equal(key, keyVoteTerm) {
		return s.voteTerm, nil
	}
	return s.StableStore.GetUint64(key)
}

// Get implements raft.StableStore.
func (s *termStore) Get(key []byte) ([]byte, error) {
	if bytes.Equal(key, keyVote) {
		return s.vote, nil
	}
	return s.StableStore.Get(key)
}

// SetUint64 implements raft.StableStore.
func (s *termStore) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, keyCurrentTerm) {
		if err := s.identity.allowTerm(value); err != nil {
			return err
		}
	}
	err := s.StableStore.SetUint64(key, value)
	if err == nil && bytes.Equal(key, keyVoteTerm) {
		s.voteTerm = value
	}
	return err
}

// Set implements raft.StableStore.
func (s *termStore) Set(key, value []byte) error {
	err := s.StableStore.Set(key, value)
	if err == nil && bytes.Equal(key, keyVote) {
		s.vote = value
	}
	return err
}
