package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// reports are what the rest of the process tells about this replica, for its status.
type reports struct {
	draining    atomic.Bool
	sessions    atomic.Pointer[func() int]
	serving     atomic.Pointer[func() bool]
	ports       atomic.Pointer[func() *slimcppb.PortCounters]
	notes       atomic.Pointer[func() []string]
	roles       atomic.Pointer[func() []string]
	snapshots   atomic.Pointer[func() *slimcppb.SnapshotSchedule]
	certificate atomic.Pointer[func() *slimcppb.CertificateExpiry]
	writes      writeTimes
}

// CountSessions sets what counts the sessions on this replica, for its status.
func (r *Replica) CountSessions(count func() int) { r.reports.sessions.Store(&count) }

// ReportServing sets what says whether this replica serves nodes, for its status.
// Without it a replica serves when it is ready.
func (r *Replica) ReportServing(serves func() bool) { r.reports.serving.Store(&serves) }

// ReportPorts sets what counts the connections of nodes and operators, for the status of
// this replica.
func (r *Replica) ReportPorts(count func() *slimcppb.PortCounters) { r.reports.ports.Store(&count) }

// ReportNotes sets what the status of every member tells about this replica.
func (r *Replica) ReportNotes(notes func() []string) { r.reports.notes.Store(&notes) }

// ReportRoles sets what returns the digests of the roles that this replica grants to operators.
func (r *Replica) ReportRoles(digests func() []string) { r.reports.roles.Store(&digests) }

// ReportSnapshots sets what describes this replica's scheduled snapshots, for its status.
func (r *Replica) ReportSnapshots(schedule func() *slimcppb.SnapshotSchedule) {
	r.reports.snapshots.Store(&schedule)
}

// ReportCertificate sets what finds the certificate of this replica that expires first, for its status.
func (r *Replica) ReportCertificate(first func() *slimcppb.CertificateExpiry) {
	r.reports.certificate.Store(&first)
}

// serves reports whether this replica has caught up and serves nodes.
func (r *Replica) serves() bool {
	serving := r.reports.serving.Load()
	return r.Ready() && (serving == nil || (*serving)())
}

// SetDraining has this replica say that it is shutting down.
func (r *Replica) SetDraining() { r.reports.draining.Store(true) }

// describe says how this replica is doing, as it sees itself.
func (r *Replica) describe() *slimcppb.ReplicaDescription {
	view := r.store.View()
	d := &slimcppb.ReplicaDescription{
		ReplicaId: r.ReplicaID(), BootId: r.bootID, ClusterId: r.ClusterID(),
		Advertise: r.peers.Advertise, Version: r.options.Version, Schema: r.store.Schema(),
		LeaderId: r.raft.leaderID(), Term: r.raft.CurrentTerm(),
		LastIndex: r.raft.LastIndex(), AppliedIndex: view.Index(), Generation: view.Generation(),
		BootstrapExpect: uint32(r.peers.BootstrapExpect), Draining: r.reports.draining.Load(),
		Hashes: r.hashes.list(), Corruption: r.Corruption(), Problem: r.Problem(), Ready: new(r.serves()),
		MissesLeader: r.health.misses(r.raft.leaderID()), DialFailures: r.dials.failures(), TimeUnixNanos: r.options.Now().UnixNano(),
	}
	if d.Corruption != "" && r.Fenced() != "" { // The manual lists the remedy under this word.
		d.Corruption = "it is fenced: " + d.Corruption
	}
	if r.options.MemoryLimit != nil {
		d.MemoryLimitBytes = r.options.MemoryLimit()
	}
	if notes := r.reports.notes.Load(); notes != nil {
		d.Notes = (*notes)()
	}
	if digests := r.reports.roles.Load(); digests != nil {
		d.Roles = (*digests)()
	}
	if schedule := r.reports.snapshots.Load(); schedule != nil {
		d.Snapshots = (*schedule)()
	}
	if first := r.reports.certificate.Load(); first != nil {
		d.FirstCertificate = (*first)()
	}
	var last raft.Log
	if err := r.dir.Log.Logs.GetLog(r.raft.LastIndex(), &last); err == nil {
		d.LastTerm = last.Term
	}
	if count := r.reports.sessions.Load(); count != nil {
		d.Sessions = uint64((*count)())
	}
	if count := r.reports.ports.Load(); count != nil {
		d.Ports = (*count)()
	}
	if contact := r.raft.LastContact(); !contact.IsZero() && d.LeaderId != d.ReplicaId {
		d.LastContactMs = new(time.Since(contact).Milliseconds())
	}
	problem, idle := r.dir.Log.Disk.Report()
	d.DiskProblem = problem
	if idle >= 0 {
		d.LastWriteMs = new(idle.Milliseconds())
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
	d.Notes, d.Roles = shortenRemarks(d.GetNotes()), shortenRemarks(d.GetRoles())
	if first := d.GetFirstCertificate(); first != nil {
		first.Listener, first.Subject = peer.Shorten(first.GetListener()), peer.Shorten(first.GetSubject())
	}
	d.DialFailures = d.GetDialFailures()[:min(len(d.GetDialFailures()), maxRemarks)]
	for _, failure := range d.GetDialFailures() {
		failure.ReplicaId, failure.Reason = peer.Shorten(failure.GetReplicaId()), peer.Shorten(failure.GetReason())
	}
	if excess := len(d.GetHashes()) - keptCheckpoints; excess > 0 {
		d.Hashes = d.GetHashes()[excess:]
	}
	d.Hashes = slices.DeleteFunc(d.GetHashes(), func(hash *slimcppb.StateHash) bool { return len(hash.GetHash()) > maxHashBytes })
}

// shortenRemarks bounds a list of texts, and each of them.
func shortenRemarks(remarks []string) (short []string) {
	for _, remark := range remarks[:min(len(remarks), maxRemarks)] {
		short = append(short, peer.Shorten(remark))
	}
	return short
}

// checkDescription returns an error if a replica names something that no replica has.
func checkDescription(d *slimcppb.ReplicaDescription) error {
	return peer.CheckNames(d.GetReplicaId(), d.GetBootId(), d.GetClusterId(), d.GetAdvertise(), d.GetVersion(), d.GetLeaderId())
}

// ownRecord is what the state has to know of any replica, alone or not.
func (r *Replica) ownRecord() *slimcppb.RecordReplica {
	return &slimcppb.RecordReplica{
		ReplicaId: r.ReplicaID(), BootId: r.bootID, Name: r.options.Name,
		Version: r.options.Version, Schema: r.store.Schema(), Boots: r.dir.Boots(), EncryptionKeys: r.options.EncryptionKeys,
	}
}
