package health

import (
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestVerdictsHaveReasons(t *testing.T) {
	for want, member := range map[slimcppb.Reason]Status{
		slimcppb.Reason_REASON_UNSPECIFIED:         {},
		slimcppb.Reason_REASON_REPLICA_CORRUPT:     {Corruption: "p", Draining: true},
		slimcppb.Reason_REASON_REPLICA_STOPPING:    {Draining: true, DiskProblem: "p"},
		slimcppb.Reason_REASON_REPLICA_DISK_FAILED: {DiskProblem: "p", ReportedProblem: "p"},
		slimcppb.Reason_REASON_REPLICA_UNHEALTHY:   {LastContact: -1},
	} {
		Observer{}.Judge(&member)
		if healthy := want == slimcppb.Reason_REASON_UNSPECIFIED; member.Reason != want || member.Healthy != healthy || (member.Problem == "") != healthy {
			t.Errorf("%+v, want %v", member, want)
		}
	}
	if got := Unreachable(Member{}, Silent, "p"); got.Reason != slimcppb.Reason_REASON_REPLICA_UNREACHABLE || got.Healthy || got.Contact != Silent {
		t.Errorf("%+v", got)
	}
}

func TestOnlyTheLeaderSeesThatALogStandsStill(t *testing.T) {
	for _, c := range []struct {
		leads          bool
		lastWrite, age time.Duration
		healthy        bool
	}{{true, time.Minute, time.Minute, false}, {false, time.Minute, time.Minute, true}, {true, maxStall, time.Minute, true}, {true, time.Minute, maxStall, true}} {
		member := Status{LastIndex: 7, LastWrite: c.lastWrite}
		Observer{Leads: c.leads, LastIndex: 8, EntryAge: func(uint64) time.Duration { return c.age }}.Judge(&member)
		if member.Healthy != c.healthy {
			t.Errorf("%+v: %q", c, member.Problem)
		}
	}
}
