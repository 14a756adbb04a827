package cli

import (
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestDryRunGoesByTheKeysOfTheLeader(t *testing.T) {
	has, lacks := &slimcppb.EncryptionKeyIDs{Ids: []string{"new", "old"}}, &slimcppb.EncryptionKeyIDs{Ids: []string{"new"}}
	for name, c := range map[string]struct {
		keys          [3]*slimcppb.EncryptionKeyIDs
		warning, fail string
	}{
		"all have it":         {keys: [3]*slimcppb.EncryptionKeyIDs{has, has, has}},
		"the leader lacks it": {keys: [3]*slimcppb.EncryptionKeyIDs{lacks, has, lacks}, fail: "missing on cp-1, cp-3"},
		"a follower lacks it": {keys: [3]*slimcppb.EncryptionKeyIDs{has, lacks, has}, warning: "missing on cp-2"},
	} {
		warning, err := checkEncryptionKey(threeReplicas(func(answer *slimcppb.ClusterStatusResponse) {
			for i, replica := range answer.GetReplicas() {
				replica.EncryptionKeys = c.keys[i]
			}
		}), "old")
		if (warning == "") != (c.warning == "") || !strings.Contains(warning, c.warning) ||
			(err == nil) != (c.fail == "") || err != nil && !strings.Contains(err.Error(), c.fail) {
			t.Errorf("%s: warning %q, error %v", name, warning, err)
		}
	}
}

func TestDryRunAdvisesToFinalizeOnlyIfAllReplicasKnowTheSchema(t *testing.T) {
	for want, schemas := range map[string][3]uint32{"finalize its upgrade first": {12, 0, 12}, "upgrade them": {12, 11, 12}} {
		status := threeReplicas(func(answer *slimcppb.ClusterStatusResponse) {
			for i, replica := range answer.GetReplicas() {
				replica.Schema = schemas[i]
			}
		})
		if got := schemaRemedy(status, 12); !strings.Contains(got, want) {
			t.Errorf("with the schemas %v: %q", schemas, got)
		}
	}
}
