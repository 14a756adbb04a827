package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// describe says how this replica is doing, as it sees itself.
func (r *Replica) describe() *slimcppb.ReplicaDescription {
	view := r.store.View()
	peers := cmp.Or(r.options.Peers, &Peers{}) // a lone replica has none
	d := &slimcppb.ReplicaDescription{
		ReplicaId: r.ReplicaID(), BootId: r.bootID, ClusterId: r.ClusterID(),
		Advertise: peers.Advertise, Version: r.options.Version, Schema: r.store.Schema(),
		LeaderId: r.raft.leaderID(), Term: r.raft.CurrentTerm(),
		LastIndex: r.raft.LastIndex(), AppliedIndex: view.Index(), Generation: view.Generation(),
		BootstrapExpect: uint32(peers.BootstrapExpect), Draining: r.draining.Load(),
		Hashes: r.checkpoints.hashes(), Corruption: r.Corruption(), Problem: r.Problem(), Ready: new(r.serves()),
		MissesLeader: r.misses(r.raft.leaderID()), DialFailures: r.dials.failures(),
	}
	if notes := r.notes.Load(); notes != nil {
		d.Notes = (*notes)()
	}
	if term, err := r.lastLogTerm(); err == nil {
		d.LastTerm = term
	}
	if count := r.sessions.Load(); count != nil {
		d.Sessions = uint64((*count)())
	}
	if count := r.ports.Load(); count != nil {
		d.Ports = (*count)()
	}
	if contact := r.raft.LastContact(); !contact.IsZero() && d.LeaderId != d.ReplicaId {
		ms := time.Since(contact).Milliseconds()
		d.LastContactMs = &ms
	}
	problem, idle := r.dir.Log.Disk.Report()
	d.DiskProblem = problem
	if idle >= 0 {
		ms := idle.Milliseconds()
		d.LastWriteMs = &ms
	}
	shortenDescription(d)
	return d
}

// maxHashBytes bounds the hash of a state.
const maxHashBytes = 64

// maxRemarks bounds the notes of a replica, and its failed dials.
const maxRemarks = 16

// shortenDescription bounds what a replica says of itself, where it is sent and where it
// is received: it is kept and shown.
func shortenDescription(d *slimcppb.ReplicaDescription) {
	d.Corruption, d.DiskProblem, d.Problem = peer.Shorten(d.GetCorruption()), peer.Shorten(d.GetDiskProblem()), peer.Shorten(d.GetProblem())
	d.Notes, d.DialFailures = d.GetNotes()[:min(len(d.GetNotes()), maxRemarks)], d.GetDialFailures()[:min(len(d.GetDialFailures()), maxRemarks)]
	for i, note := range d.GetNotes() {
		d.Notes[i] = peer.Shorten(note)
	}
	for _, failure := range d.GetDialFailures() {
		failure.ReplicaId, failure.Reason = peer.Shorten(failure.GetReplicaId()), peer.Shorten(failure.GetReason())
	}
	if excess := len(d.GetHashes()) - keptCheckpoints; excess > 0 {
		d.Hashes = d.GetHashes()[excess:]
	}
	d.Hashes = slices.DeleteFunc(d.GetHashes(), func(hash *slimcppb.StateHash) bool { return len(hash.GetHash()) > maxHashBytes })
}

// checkDescription returns an error if a replica names something that no replica has.
func checkDescription(d *slimcppb.ReplicaDescription) error {
	return peer.CheckNames(d.GetReplicaId(), d.GetBootId(), d.GetClusterId(), d.GetAdvertise(), d.GetVersion(), d.GetLeaderId())
}
