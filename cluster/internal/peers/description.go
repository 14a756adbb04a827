package peers

import (
	"slices"

	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MaxHashes is how many hashes of its state a replica describes, the newest ones.
const MaxHashes = 4

// maxHashBytes is the longest state hash that a ReplicaDescription, a replica's report of its own
// status, may have.
const maxHashBytes = 64

// maxListEntries limits each list in a replica's description: findings, notes, roles and dial failures.
const maxListEntries = 16

// ShortenDescription truncates the texts and lists of a replica's description. Both the sender and the
// receiver call it, since descriptions are stored and displayed.
func ShortenDescription(d *slimcppb.ReplicaDescription) {
	d.Corruption, d.DiskProblem, d.Problem = peer.Shorten(d.GetCorruption()), peer.Shorten(d.GetDiskProblem()), peer.Shorten(d.GetProblem())
	d.LogDamage = peer.Shorten(d.GetLogDamage())
	d.Notes, d.Roles = shortenTexts(d.GetNotes()), shortenTexts(d.GetRoles())
	d.Findings = d.GetFindings()[:min(len(d.GetFindings()), maxListEntries)]
	for _, found := range d.GetFindings() {
		found.Cause, found.Remedy = peer.Shorten(found.GetCause()), peer.Shorten(found.GetRemedy())
	}
	if first := d.GetFirstCertificate(); first != nil {
		first.Listener, first.Subject = peer.Shorten(first.GetListener()), peer.Shorten(first.GetSubject())
	}
	d.DialFailures = d.GetDialFailures()[:min(len(d.GetDialFailures()), maxListEntries)]
	for _, failure := range d.GetDialFailures() {
		failure.ReplicaId, failure.Reason = peer.Shorten(failure.GetReplicaId()), peer.Shorten(failure.GetReason())
	}
	if excess := len(d.GetHashes()) - MaxHashes; excess > 0 {
		d.Hashes = d.GetHashes()[excess:]
	}
	d.Hashes = slices.DeleteFunc(d.GetHashes(), func(hash *slimcppb.StateHash) bool { return len(hash.GetHash()) > maxHashBytes })
}

// shortenTexts truncates a list to maxListEntries, and shortens each text in it.
func shortenTexts(texts []string) (short []string) {
	for _, text := range texts[:min(len(texts), maxListEntries)] {
		short = append(short, peer.Shorten(text))
	}
	return short
}

// checkDescription returns an error if an id, the address or the version in a description is too long
// or not printable.
func checkDescription(d *slimcppb.ReplicaDescription) error {
	return peer.CheckNames(d.GetReplicaId(), d.GetBootId(), d.GetClusterId(), d.GetAdvertise(), d.GetVersion(), d.GetLeaderId())
}
