package bucket

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/fsm"
)

// timeline is the life of clusters whose replicas upload, with clocks that are wrong and uploads that take long.
type timeline struct {
	t       *rapid.T
	now     time.Time // by the storage's clock
	state   fsm.SnapshotInfo
	objects []Object
	// newest is the newest state that each history has uploaded.
	newest []fsm.SnapshotInfo
}

// upload uploads the present state, which arrives after a delay.
func (l *timeline) upload(delay time.Duration, isBeforeRestore bool) {
	clock := l.now.AddDate(rapid.IntRange(-30, 70).Draw(l.t, "years"), 0, 0)
	object, ok := parseObject(ObjectURL("s3://backups/prod", fmt.Append(nil, len(l.objects)), l.state, clock, isBeforeRestore))
	if !ok {
		l.t.Fatalf("the name of %+v is not read", l.state)
	}
	object.Stored = l.now.Add(delay).Truncate(time.Second)
	l.objects = append(l.objects, object)
	if !isBeforeRestore {
		l.newest[len(l.newest)-1] = l.state
	}
}

func (l *timeline) duration(name string, most time.Duration) time.Duration {
	return time.Duration(rapid.Int64Range(0, int64(most)).Draw(l.t, name))
}

// live lets one history go on for a while, and returns when all its uploads have arrived.
func (l *timeline) live() {
	l.newest = append(l.newest, fsm.SnapshotInfo{})
	l.upload(0, false)
	for range rapid.IntRange(0, 12).Draw(l.t, "uploads") {
		l.now = l.now.Add(l.duration("pause", 2*LongestUpload))
		l.state.Index += rapid.Uint64Range(0, 50).Draw(l.t, "changes")
		delay := l.duration("delay", LongestUpload-time.Second)
		l.upload(delay, false)
		if rapid.IntRange(0, 4).Draw(l.t, "restore") == 0 {
			l.upload(l.duration("retries", 24*time.Hour), true)
			l.state.Generation++
			l.upload(0, false)
		}
	}
	l.now = l.now.Add(LongestUpload)
	l.upload(0, false) // Each replica uploads again after an upload that a restore has overtaken.
}

func TestTheNewestStateOfEachHistoryIsFound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := &timeline{t: t, now: time.Unix(1e9, 0), state: fsm.SnapshotInfo{ClusterID: "m", Generation: 5, Index: 1e6}}
		for history := range rapid.IntRange(1, 4).Draw(t, "histories") {
			first := l.state
			l.live()
			l.now = l.now.Add(LongestUpload + time.Second)
			switch rapid.IntRange(0, 2).Draw(t, "disaster") {
			case 0: // The cluster is rebuilt.
				id := fmt.Sprint(rapid.SampledFrom([]string{"a", "z"}).Draw(t, "id"), history)
				l.state = fsm.SnapshotInfo{ClusterID: id, Generation: 5, Index: 1e6}
			case 1: // All replicas start from old images.
				l.state.Index = first.Index - 1
			default: // It is recovered from a disk that has missed some restores.
				l.state.Generation, l.state.Index = first.Generation-1, first.Index+1e4
			}
		}
		got := NewestOfEachHistory(rapid.Permutation(l.objects).Draw(t, "order"))
		if !slices.EqualFunc(got, l.newest, func(object Object, want fsm.SnapshotInfo) bool {
			hasState := object.Generation == want.Generation && object.Index == want.Index
			return object.ClusterID == want.ClusterID && hasState && !object.BeforeRestore
		}) {
			t.Fatalf("got %+v, want %+v", got, l.newest)
		}
	})
}

func TestALowerGenerationAtTheEndIsAnotherHistoryAtOnce(t *testing.T) {
	at := func(seconds int64, generation, index uint64) Object {
		return Object{ClusterID: "c", Generation: generation, Index: index, Stored: time.Unix(seconds, 0)}
	}
	restored, late, again := at(0, 3, 900), at(2, 2, 890), at(7, 3, 901)
	if got := NewestOfEachHistory([]Object{restored, late}); !slices.Equal(got, []Object{restored, late}) {
		t.Errorf("right after a recovery: %v", got)
	}
	if got := NewestOfEachHistory([]Object{restored, late, again}); !slices.Equal(got, []Object{again}) {
		t.Errorf("after the late replica's next upload: %v", got)
	}
}

// An operator restores the wrong file, and minutes later recovers from yesterday's disk. Both make generation 2.
func TestALowerIndexAtTheEndIsAnotherHistoryUnlessItHasJustLostARace(t *testing.T) {
	at := func(after time.Duration, index uint64) Object {
		return Object{ClusterID: "c", Generation: 2, Index: index, Stored: time.Unix(0, 0).Add(after)}
	}
	first, last := at(0, 900), at(time.Minute, 950)
	raced, recovered := at(time.Minute+5*time.Second, 940), at(3*time.Minute, 410)
	for name, c := range map[string]struct{ objects, want []Object }{
		"two replicas upload at once": {[]Object{first, last, raced}, []Object{last}},
		"a recovery":                  {[]Object{first, last, recovered}, []Object{last, recovered}},
		"a slow upload, and the next": {[]Object{first, last, recovered, at(time.Hour, 950)}, []Object{at(time.Hour, 950)}},
		"a recovery that has gone on": {[]Object{first, last, recovered, at(4*time.Minute, 420)}, []Object{last, at(4*time.Minute, 420)}},
		"a recovery that has got past": {
			[]Object{first, last, at(11*time.Minute, 410), at(time.Hour, 990)}, []Object{last, at(time.Hour, 990)},
		},
	} {
		if got := NewestOfEachHistory(c.objects); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
