package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
)

// maxHistories bounds the search in one cluster's objects. Two are enough to stop a command.
const maxHistories = 100

// compareStates orders two objects of one history by the age of their states.
func compareStates(a, b Object) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Index, b.Index))
}

// compareStored orders objects by when they were stored. Storages give that time in whole seconds, so
// ties are frequent.
func compareStored(a, b Object) int {
	return cmp.Or(a.Stored.Compare(b.Stored), compareStates(a, b), cmp.Compare(a.URL, b.URL))
}

// NewestOfEachHistory returns the objects that no other continues, in the order in which they were stored.
// It ignores the states that restores have replaced.
//
// Each cluster has at least one history. It has another each time that it went on from a disk that lacked
// an uploaded change. Neither is the right one for certain, so only an operator can choose.
//
// readLineage downloads an object, usually one for each history. If that fails, the error says so, and
// the result may lack further histories of that cluster.
func NewestOfEachHistory(objects []Object, readLineage func(Object) (fsm.Lineage, error)) (newest []Object, err error) {
	byCluster := map[string][]Object{}
	for _, object := range objects {
		if !object.BeforeRestore {
			byCluster[object.ClusterID] = append(byCluster[object.ClusterID], object)
		}
	}
	for _, cluster := range slices.Sorted(maps.Keys(byCluster)) {
		rest := byCluster[cluster]
		slices.SortFunc(rest, func(a, b Object) int { // the newest first
			return cmp.Or(compareStates(b, a), b.savedAt.Compare(a.savedAt), compareStored(b, a))
		})
		order := orderOf(rest)
		for found := 0; len(rest) > 0 && found < maxHistories; found++ {
			head := rest[0]
			newest = append(newest, head)
			var failure error
			rest, failure = withoutPastOf(head, order.withoutLikelyPastOf(head, rest[1:]), readLineage)
			err = errors.Join(err, failure)
		}
	}
	slices.SortFunc(newest, compareStored)
	return newest, err
}

// withoutPastOf deletes the objects that the lineage of a state has. None has a later generation.
func withoutPastOf(head Object, objects []Object, readLineage func(Object) (fsm.Lineage, error)) ([]Object, error) {
	if head.leadership == 0 {
		return objects, nil
	}
	objects = slices.DeleteFunc(objects, func(o Object) bool { return o.leadership == head.leadership && o.Index <= head.Index })
	// A lineage is bounded. That of the oldest state in it reaches further back.
	for from, mayBePast := head, func(o Object) bool { return o.leadership != 0 && o.Index <= head.Index }; slices.ContainsFunc(objects, mayBePast); {
		lineage, err := readLineage(from)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", from.URL, err)
		}
		oldest := from
		objects = slices.DeleteFunc(objects, func(o Object) bool {
			isPast := o.Index <= from.Index && lineage.Continues(o.leadership, o.Index)
			if isPast && o.Index < oldest.Index {
				oldest = o
			}
			return isPast
		})
		if oldest == from {
			break
		}
		from, mayBePast = oldest, func(o Object) bool { return o.leadership != 0 && !lineage.Reaches(o.Index) }
	}
	return objects, nil
}
