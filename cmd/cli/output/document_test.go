package output

import (
	"bytes"
	"encoding/json"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestRoleOfADemotedReplica(t *testing.T) {
	const lookalike = `"role":"REPLICA_ROLE_DEMOTED"`
	status := &slimcppb.ReplicaStatus{Role: slimcppb.ReplicaRole_REPLICA_ROLE_DEMOTED, Problem: lookalike}
	for f, want := range map[Format]string{JSON: "DEMOTED", ProtoJSON: "REPLICA_ROLE_HELD_BACK"} {
		var output bytes.Buffer
		var got struct{ Role, Problem string }
		if err := Encode(&output, f, f.Document(status)); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(output.Bytes(), &got); err != nil || got.Role != want || got.Problem != lookalike {
			t.Errorf("%s: %v in %s, want the role %s", f, err, &output, want)
		}
	}
}
