package cluster

import (
	"fmt"
	"strings"
	"testing"
)

func TestARestoreNeedsAMajorityWithRoom(t *testing.T) {
	voter := func(id string, free *uint64) MemberStatus {
		return MemberStatus{ReplicaID: id, Voter: true, FreeBytes: free}
	}
	for want, free := range map[string]*uint64{"b: has 1 KiB free on its disk, and needs 2 KiB": new(uint64(2047)), "<nil>": new(uint64(2048)), "nil": nil} {
		err := checkMajorityCanRestore([]MemberStatus{voter("a", nil), voter("b", free), voter("c", new(uint64(0)))}, "a", 2048)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
