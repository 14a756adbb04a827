package operator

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
		"all have it":              {keys: [3]*slimcppb.EncryptionKeyIDs{has, has, has}},
		"the leader lacks it":      {keys: [3]*slimcppb.EncryptionKeyIDs{lacks, has, lacks}, fail: "missing on cp-1, cp-3"},
		"a follower lacks it":      {keys: [3]*slimcppb.EncryptionKeyIDs{has, lacks, has}, warning: "missing on cp-2"},
		"an older version answers": {warning: "does not say"},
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
