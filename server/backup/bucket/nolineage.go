package bucket

import (
	"slices"
	"time"
)

// usualSkew is by how much clocks differ without any trouble. No cluster is recovered from a disk so fast.
const usualSkew = 5 * time.Second

// timeOrder tells in which order one cluster's objects were saved, as far as clocks can. It is only for
// objects without a lineage, as version 0.9.0 wrote them. It never chooses an object, but can raise a doubt.
type timeOrder struct {
	// hasOriginalTimes is true if most objects were stored when they were saved. In a copy they were not.
	hasOriginalTimes bool
}

func orderOf(objects []Object) timeOrder {
	balance := 0
	for _, object := range objects {
		switch {
		case object.leadership != 0:
		case object.Stored.Sub(object.savedAt).Abs() <= usualSkew:
			balance++
		default:
			balance--
		}
	}
	return timeOrder{hasOriginalTimes: balance > 0}
}

// isLater reports whether a was clearly saved after b. Where it can, the storage's clock must agree with
// the replicas', so that neither a wrong clock nor an object that was copied later raises a doubt.
func (t timeOrder) isLater(a, b Object) bool {
	return a.savedAt.Sub(b.savedAt) > usualSkew && (!t.hasOriginalTimes || a.Stored.After(b.Stored))
}

// withoutLikelyPastOf deletes the objects without a lineage that a state continues beyond doubt. The
// objects are sorted, the newest first.
//
// Within a history the index never falls, neither with a restore nor with time:
//
//	saved    generation  index
//	10:00    3           950    the newest of the first history
//	10:30    2           410    recovered from an old disk
//	11:30    2           990    the newest of the second
func (t timeOrder) withoutLikelyPastOf(head Object, objects []Object) []Object {
	isPast := make([]bool, len(objects))
	reached := head.Index // the lowest index among the later states
	for i, object := range objects {
		if isPast[i] = object.Index <= reached && (object.leadership != 0 || !t.isLater(object, head)); isPast[i] {
			reached = object.Index
		}
	}
	var latest *Object // among the earlier states
	for i, object := range slices.Backward(objects) {
		switch {
		case !isPast[i]:
		case latest != nil && latest.Index < object.Index && t.isLater(*latest, object):
			isPast[i] = false
		case latest == nil || t.isLater(object, *latest):
			latest = &objects[i]
		}
	}
	var rest []Object
	for i, object := range objects {
		if !isPast[i] || object.leadership != 0 {
			rest = append(rest, object)
		}
	}
	return rest
}
