package peers

import (
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cluster/internal/health"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// What a replica says of itself is bounded in length and number before it is kept or
// shown.
func TestDescriptionsAreBounded(t *testing.T) {
	long := "\x1b[2J" + strings.Repeat("x", 1<<20)
	description := &slimcppb.ReplicaDescription{ReplicaId: "b-00000001", Problem: long, Corruption: long, DiskProblem: long}
	description.FirstCertificate = &slimcppb.CertificateExpiry{Listener: long, Subject: long}
	for range 1000 {
		description.Findings = append(description.Findings, &slimcppb.Finding{Cause: long, Remedy: long})
		description.Hashes = append(description.Hashes, &slimcppb.StateHash{Hash: make([]byte, 32)})
	}
	description.Hashes = append(description.Hashes, &slimcppb.StateHash{Hash: make([]byte, 1<<20)})
	ShortenDescription(description)
	member := health.FromDescription(health.Member{ReplicaID: "b-00000001"}, description)
	for _, text := range []string{
		member.ReportedProblem, member.Corruption, member.DiskProblem, member.FirstCertificate.Listener, member.FirstCertificate.Subject,
		member.Findings[0].Cause, member.Findings[0].Remedy,
	} {
		if len(text) > 3000 || strings.Contains(text, "\x1b") {
			t.Errorf("%d bytes are kept: %.20q", len(text), text)
		}
	}
	if len(member.Hashes) != MaxHashes-1 || len(member.Findings) != maxListEntries {
		t.Errorf("%d hashes and %d findings are kept", len(member.Hashes), len(member.Findings))
	}
	for _, d := range []*slimcppb.ReplicaDescription{{Version: long}, {Advertise: "a:1\n"}, {LeaderId: long}, {ClusterId: "\x1b"}, {BootId: long}, {ReplicaId: long}} {
		if err := checkDescription(d); err == nil || len(err.Error()) > 3000 {
			t.Errorf("taken, or refused with a long text: %.100v", err)
		}
	}
	if err := checkDescription(&slimcppb.ReplicaDescription{ReplicaId: "b-00000001", Version: "v1", Advertise: "b:1"}); err != nil {
		t.Error(err)
	}
}

// Of too many hashes the newest are kept, of as many as are kept all.
func TestNewestHashesAreKept(t *testing.T) {
	for _, sent := range []int{0, MaxHashes - 1, MaxHashes, MaxHashes + 1, 2 * MaxHashes} {
		description := &slimcppb.ReplicaDescription{}
		for i := range sent {
			description.Hashes = append(description.Hashes, &slimcppb.StateHash{Index: uint64(i), Hash: make([]byte, maxHashBytes)})
		}
		want := description.GetHashes()[max(0, sent-MaxHashes):]
		ShortenDescription(description)
		if !slices.Equal(description.GetHashes(), want) {
			t.Errorf("of %d hashes %d are kept, or not the newest", sent, len(description.GetHashes()))
		}
	}
}
