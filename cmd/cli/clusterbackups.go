package cli

import (
	"cmp"
	"maps"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// backupLines returns the lines of "cluster status" that say when the state was last uploaded, and which
// replicas fail to save or upload it.
func backupLines(replicas []*slimcppb.ReplicaStatus) (lines []string) {
	var problems []string
	agesByURL := map[string][]time.Duration{}
	for _, replica := range replicas {
		if replica.GetSnapshots().GetFailing() {
			cause := cmp.Or(replica.GetSnapshots().GetProblem(), "see its log")
			problems = append(problems, replica.GetName()+" cannot save its scheduled snapshots: "+cause)
		}
		upload := replica.GetSnapshots().GetUpload()
		if upload == nil {
			continue
		}
		if upload.GetProblem() != "" {
			problems = append(problems, replica.GetName()+" cannot upload snapshots: "+upload.GetProblem())
		}
		ages := agesByURL[upload.GetUrl()]
		if upload.AgeMs != nil {
			ages = append(ages, time.Duration(upload.GetAgeMs())*time.Millisecond)
		}
		agesByURL[upload.GetUrl()] = ages
	}
	for _, url := range slices.Sorted(maps.Keys(agesByURL)) {
		when := "none since the replicas' start"
		if ages := agesByURL[url]; len(ages) > 0 {
			when = time.Now().Add(-slices.Min(ages)).UTC().Format(time.RFC3339)
		}
		lines = append(lines, "last upload to "+url+": "+when)
	}
	return append(lines, problems...)
}
