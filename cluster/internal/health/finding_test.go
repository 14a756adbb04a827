package health

import (
	"slices"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestFindingsPassBetweenVersions(t *testing.T) {
	sent := Finding{Reason: slimcppb.Reason_REASON_DISK_SLOW, Cause: "it is slow", Remedy: "replace it"}
	description := &slimcppb.ReplicaDescription{}
	sent.AddTo(description)
	if got := FromDescription(Member{}, description).Findings; !slices.Equal(got, []Finding{sent}) {
		t.Errorf("this version reads %v", got)
	}
	description.Findings = nil
	want := []Finding{{Reason: slimcppb.Reason_REASON_REPLICA_NOTE, Cause: "it is slow: replace it"}}
	if got := FromDescription(Member{}, description).Findings; !slices.Equal(got, want) {
		t.Errorf("the notes alone give %v", got)
	}
}
