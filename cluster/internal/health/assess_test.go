package health

import (
	"strings"
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestAssessAdvisesARecoveryOnlyIfNothingSpeaksAgainstIt(t *testing.T) {
	const diskFailed = slimcppb.Reason_REASON_REPLICA_DISK_FAILED
	var (
		leads    = Status{Contact: Answers, Leader: true, LeaderID: "b", Healthy: true, Ready: true}
		follows  = Status{Contact: Answers, LeaderID: "b", Healthy: true, Ready: true}
		waits    = Status{Contact: Answers, LastContact: time.Minute}
		noDisk   = Status{Contact: Answers, LeaderID: "b", LastContact: time.Minute, Reason: diskFailed}
		corrupt  = Status{Contact: Answers, LastContact: time.Minute, Corruption: "differs"}
		silent   = Status{Contact: Silent}
		refusing = Status{Contact: Refuses}
	)
	type verdict struct {
		leader    string
		tolerance int
		isLost    bool
		reason    string
	}
	for name, c := range map[string]struct {
		members []Status // the voters a, b, c and so on, as a has polled them
		self    Self
		want    verdict
	}{
		"no member":                  {nil, Self{}, verdict{}},
		"all is well":                {[]Status{follows, leads, follows}, Self{LeaderID: "b"}, verdict{leader: "b", tolerance: 1}},
		"one is down":                {[]Status{follows, leads, silent}, Self{LeaderID: "b"}, verdict{leader: "b"}},
		"the others answer too late": {[]Status{follows, silent, silent}, Self{LeaderID: "b"}, verdict{leader: "b"}},
		"an election":                {[]Status{waits, silent, waits}, Self{}, verdict{reason: "NO_LEADER"}},
		"an election beside a copy":  {[]Status{waits, refusing, waits}, Self{}, verdict{reason: "NO_LEADER"}},
		"two are down":               {[]Status{waits, silent, silent}, Self{}, verdict{isLost: true, reason: "QUORUM_LOST"}},
		"half are down":              {[]Status{waits, silent, silent, waits}, Self{}, verdict{isLost: true, reason: "QUORUM_LOST"}},
		"one names an old leader":    {[]Status{waits, silent, noDisk, silent, silent}, Self{}, verdict{isLost: true, reason: "QUORUM_LOST"}},
		"the leader has resigned":    {[]Status{waits, waits, follows}, Self{}, verdict{reason: "NO_LEADER"}},
		"one of five has a leader":   {[]Status{waits, silent, follows, silent, silent}, Self{}, verdict{reason: "REPLICA_CUT_OFF"}},
		"all refuse":                 {[]Status{waits, refusing, refusing}, Self{}, verdict{reason: "REPLICA_OUTDATED"}},
		"one of five refuses":        {[]Status{waits, refusing, silent, silent, silent}, Self{}, verdict{reason: "REPLICA_OUTDATED"}},
		"fenced":                     {[]Status{corrupt, leads, follows}, Self{IsFenced: true}, verdict{leader: "b", reason: "REPLICA_FENCED"}},
		"fenced and alone":           {[]Status{corrupt, silent, silent}, Self{IsFenced: true}, verdict{isLost: true, reason: "REPLICA_FENCED"}},
		"distrusted and alone":       {[]Status{corrupt, silent, silent}, Self{}, verdict{isLost: true, reason: "REPLICA_CORRUPT"}},
		"without its log":            {[]Status{noDisk, leads, follows}, Self{LeaderID: "c", HasLostLog: true}, verdict{leader: "b", reason: "REPLICA_DISK_FAILED"}},
		"a full disk and alone":      {[]Status{noDisk, silent, silent}, Self{LeaderID: "b"}, verdict{isLost: true, reason: "REPLICA_DISK_FAILED"}},
		"one disk has failed":        {[]Status{waits, waits, noDisk}, Self{}, verdict{reason: "NO_LEADER"}},
		"two disks have failed":      {[]Status{waits, noDisk, noDisk}, Self{}, verdict{reason: "REPLICA_DISK_FAILED"}},
	} {
		for i := range c.members {
			c.members[i].Member = Member{ReplicaID: string(rune('a' + i)), Voter: true}
		}
		c.self.ReplicaID = "a"
		assessed := Assess(c.members, c.self)
		got, advice := verdict{leader: assessed.LeaderID, tolerance: assessed.FailureTolerance, isLost: assessed.QuorumLost}, ""
		if assessed.Advice != nil {
			got.reason, advice = strings.TrimPrefix(assessed.Advice.Reason.String(), "REASON_"), assessed.Advice.Text()
		}
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
		if strings.Contains(advice, "recover") != (c.want.reason == "QUORUM_LOST") || strings.Contains(advice, "quorum lost") != c.want.isLost {
			t.Errorf("%s: the advice is %q", name, advice)
		}
		if want := c.want.isLost || c.want.reason == "REPLICA_OUTDATED"; assessed.IsWaitInVain() != want {
			t.Errorf("%s: a wait is in vain: %t", name, !want)
		}
	}
}

func TestAFencedReplicaNamesTheLeaderOfTheNewestTerm(t *testing.T) {
	own := Status{ReplicaID: "a", Voter: true, Contact: Answers, Corruption: "fenced"}
	former := Status{ReplicaID: "b", Voter: true, Contact: Answers, Leader: true, LeaderID: "b", Term: 2}
	present := Status{ReplicaID: "c", Voter: true, Contact: Answers, Leader: true, LeaderID: "c", Term: 3}
	for _, members := range [][]Status{{own, former, present}, {own, present, former}} {
		if leader := Assess(members, Self{ReplicaID: "a", IsFenced: true}).LeaderID; leader != "c" {
			t.Errorf("with %s polled first, it names %q", members[1].ReplicaID, leader)
		}
	}
}
