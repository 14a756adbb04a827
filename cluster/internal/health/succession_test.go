package health

import "testing"

func TestAVoterWithADamagedLogCountsOnlyIfTheLeavingMemberTakesNoPart(t *testing.T) {
	leaving := Member{ReplicaID: "c", Voter: true}
	for name, c := range map[string]struct {
		leaving Status
		want    int
	}{
		"it takes part":       {Status{Member: leaving, Contact: Answers}, 1},
		"it is silent":        {Status{Member: leaving, Contact: Silent}, 2},
		"it is fenced":        {Status{Member: leaving, Contact: Answers, Corruption: "fenced"}, 2},
		"its disk has failed": {Status{Member: leaving, Contact: Answers, DiskProblem: "full"}, 2},
		"it has no vote":      {Status{ReplicaID: "c", Contact: Answers}, 2},
	} {
		sound := Status{ReplicaID: "a", Voter: true, Contact: Answers, Healthy: true}
		damaged := Status{ReplicaID: "b", Voter: true, Contact: Answers, LogDamage: "a bad page"}
		Observer{}.Judge(&damaged)
		if voters, dependable := CountDependable([]Status{sound, damaged, c.leaving}, "c"); voters != 2 || dependable != c.want {
			t.Errorf("%s: %d of %d voters are dependable, want %d of 2", name, dependable, voters, c.want)
		}
	}
}
