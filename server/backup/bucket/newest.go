package bucket

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// LongestUpload bounds one upload, from the moment of its snapshot. So a state can reach the storage
// after a newer one, but by no more than this.
const LongestUpload = 10 * time.Minute

// usualUpload is by how much the order of two uploads may be off without any trouble, as when all
// replicas upload at once. No cluster is recovered from a disk so fast.
const usualUpload = 5 * time.Second

// compareStates orders two objects of one history by the age of their states.
func compareStates(a, b Object) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Index, b.Index))
}

// compareStored orders objects by when they were stored. Storages give that time in whole seconds, so
// ties are frequent.
func compareStored(a, b Object) int {
	return cmp.Or(a.Stored.Compare(b.Stored), compareStates(a, b), cmp.Compare(a.URL, b.URL))
}

// NewestOfEachHistory returns the newest object of each history, in the order in which they were stored.
// It ignores the states that restores have replaced.
//
// Each cluster has at least one history. It has another each time that it went on from an old copy of
// its disks, since its generation and index then went back:
//
//	stored    generation  index
//	09:00     3           900
//	10:00     3           950    the newest of the first history
//	10:30     2           410    recovered from an old disk
//	11:30     2           460    the newest of the second
//
// Neither is the right one for certain, so only an operator can choose.
func NewestOfEachHistory(objects []Object) (newest []Object) {
	byCluster := map[string][]Object{}
	for _, object := range objects {
		if !object.BeforeRestore {
			byCluster[object.ClusterID] = append(byCluster[object.ClusterID], object)
		}
	}
	for _, rest := range byCluster {
		slices.SortFunc(rest, compareStored)
		for len(rest) > 0 {
			var last Object
			last, rest = firstHistory(rest)
			newest = append(newest, last)
		}
	}
	slices.SortFunc(newest, compareStored)
	return newest
}

// firstHistory returns the newest object of the first history among one cluster's objects, and the
// objects of the later histories. The objects are in the order in which they were stored.
func firstHistory(objects []Object) (newest Object, later []Object) {
	var rising []Object // the objects that were the newest when they were stored
	for i, object := range objects {
		newer := sort.Search(len(rising), func(at int) bool { return compareStates(rising[at], object) > 0 })
		switch {
		case newer == len(rising):
			rising = append(rising, object)
		case !isLateUpload(object, rising[newer], rising[len(rising)-1], objects[i+1:]):
			return rising[len(rising)-1], objects[i:]
		}
	}
	return rising[len(rising)-1], nil
}

// isLateUpload reports whether an object was merely overtaken on its way. overtaker is the first object
// with a newer state, newest has the newest state so far, and following are those that were stored later.
//
// A replica whose upload was overtaken brings a state that is new enough the next time. Until then its
// object looks like the first upload after a recovery, and counts as one unless it has only just lost a race.
func isLateUpload(object, overtaker, newest Object, following []Object) bool {
	if object.Stored.Sub(overtaker.Stored) > LongestUpload {
		return false
	}
	hasLostARace := object.Generation == newest.Generation && object.Stored.Sub(newest.Stored) <= usualUpload
	return hasLostARace || slices.ContainsFunc(following, func(next Object) bool { return compareStates(next, newest) >= 0 })
}
