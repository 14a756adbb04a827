package clusterfiles

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/suite"
)

func TestSecondListOfHosts(t *testing.T) {
	suite.Long(t)
	const staging = "cp-1.staging cp-2.staging cp-3.staging"
	for name, test := range map[string]struct {
		first, second, remove string
		// replicas is their number afterwards, 0 if the run is refused.
		replicas int
	}{
		"another cluster":         {staging, "cp-1.prod cp-2.prod cp-3.prod", "", 0},
		"in another order":        {staging, "CP-3.prod cp-1.prod. cp-2.prod", "", 0},
		"a larger one":            {staging, "cp-1.prod cp-2.prod cp-3.prod cp-4.prod cp-5.prod", "", 0},
		"a cluster of two":        {"a.staging b.staging", "a.prod b.prod", "", 0},
		"a corrected name":        {staging, "cp-1.staging cp-2.staging cp-3.stagnig", "", 0},
		"the names in full":       {"cp-1 cp-2 cp-3", staging, "", 0},
		"one label for all":       {"cp.eu.staging cp.us.staging", "cp.eu.prod cp.us.prod", "", 0},
		"only one is removed":     {staging, "cp-1.prod cp-2.prod cp-3.prod", "cp-1", 0},
		"all are removed":         {staging, "cp-1.prod cp-2.prod cp-3.prod", "cp-1 cp-2 cp-3.staging", 3},
		"the wrong one's removed": {staging, "cp-1.staging cp-2.staging cp-3.stagnig", "cp-3", 3},
		"the same list":           {staging, staging, "", 3},
		"both lists":              {staging, staging + " cp-1.prod cp-2.prod cp-3.prod", "", 6},
		"some of the labels":      {staging, "cp-1.prod cp-2.prod", "", 5},
		"one replica before":      {"cp.eu", "cp.us cp.ap", "", 3},
		"one more with the label": {"cp.eu cp.us", "cp.ap", "", 3},
		"addresses":               {"192.0.2.1 192.0.2.2", "192.0.2.3 192.0.2.4", "", 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			generate(t, Request{Hosts: strings.Fields(test.first)})
			second := Request{Hosts: strings.Fields(test.second), Remove: strings.Fields(test.remove)}
			if test.replicas == 0 {
				wantRefusal(t, second, "another --dir", "--remove")
			} else if got := generate(t, second).Replicas; len(got) != test.replicas {
				t.Errorf("the replicas are %v", got)
			}
		})
	}
}

func TestSecondNameOfAFlagBecomesNoReplica(t *testing.T) {
	withOperators(t, "admin", "alice", "bob")
	wantRefusal(t, Request{Hosts: []string{"alice"}, Remove: []string{"bob"}}, "host alice looks like", "--remove alice,bob")
	wantRefusal(t, Request{Hosts: []string{"erin"}, Readers: []string{"dave"}}, "host erin looks like")
	generate(t, Request{Hosts: []string{"alice.example.org"}, Readers: []string{"dave"}})
}

func TestReplicaThatKeepsItsNameIsNotRetired(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, three)
	result := generate(t, Request{Hosts: []string{"cp-2.example.net", "cp-4"}, Remove: []string{"cp-2", "cp-3"}})
	if len(result.Retired) != 1 || result.Retired[0].Name != "cp-3" || len(result.Added) != 2 {
		t.Errorf("retired: %v, added: %v", result.Retired, result.Added)
	}
}
