package bucket

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// timeline is the life of a cluster whose replicas upload. steps is the truth: all that has led to the state.
type timeline struct {
	store    *fsm.Store
	steps    []int
	lastStep int
	objects  []Object
	uploads  map[string]uploaded // by the hash in the name
}

type uploaded struct {
	steps   []int
	lineage fsm.Lineage
}

// disk is a copy of a replica's disk.
type disk struct {
	content []byte
	steps   []int
}

func newTimeline() *timeline {
	l := &timeline{store: fsm.New(), uploads: map[string]uploaded{}}
	l.apply(0, &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}})
	l.elect()
	return l
}

func (l *timeline) step() {
	l.lastStep++
	l.steps = append(slices.Clip(l.steps), l.lastStep)
}

// apply applies a command after some of Raft's own entries. The clock stands still.
func (l *timeline) apply(gap uint64, command *slimcppb.Command) {
	command.Generation, command.Term, command.TimeUnixNanos = l.store.View().Generation(), 2, 1
	l.store.Apply(l.store.View().Index()+gap+1, 2, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})
	l.step()
}

func (l *timeline) change() {
	l.apply(0, &slimcppb.Command{Payload: &slimcppb.Command_Note{Note: &slimcppb.Note{}}})
}

func (l *timeline) elect() {
	started := &slimcppb.LeaderStarted{Term: 2, ReplicaId: "cp-1", BootId: fmt.Sprint(l.lastStep)}
	l.apply(2, &slimcppb.Command{Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: started}})
}

func (l *timeline) copyDisk() disk {
	var content bytes.Buffer
	_ = l.store.View().Snapshot().Write(&content)
	return disk{content.Bytes(), l.steps}
}

// restore does what a restore and a recovery do to a state.
func (l *timeline) restore(file disk) {
	var rewritten bytes.Buffer
	must.Value(fsm.RewriteSnapshot(&rewritten, bytes.NewReader(file.content), l.store.View(), fsm.RestoreOptions{Now: time.Unix(0, int64(l.lastStep)), Own: true}))
	must.Value(0, l.store.Restore(&rewritten))
	l.step()
}

func (l *timeline) startFrom(old disk) {
	must.Value(0, l.store.Restore(bytes.NewReader(old.content)))
	l.steps = old.steps
}

func (l *timeline) upload(path string, savedAt, stored time.Time) {
	info := l.store.View().Snapshot().Info()
	object, _ := parseObject(ObjectURL(path, fmt.Append(nil, len(l.objects)), info, Origin{ReplicaID: "cp-1", At: savedAt}))
	object.Stored = stored
	l.objects, l.uploads[object.hash] = append(l.objects, object), uploaded{l.steps, info.Lineage}
}

func (l *timeline) readLineage(object Object) (fsm.Lineage, error) {
	return l.uploads[object.hash].lineage, nil
}

// lastSteps returns the last step of each object's state, sorted.
func (l *timeline) lastSteps(objects []Object) (last []int) {
	for _, object := range objects {
		steps := l.uploads[object.hash].steps
		last = append(last, steps[len(steps)-1])
	}
	slices.Sort(last)
	return last
}

// Replicas' clocks are wrong by years. Copies and moves give objects any path, and any time of the storage.
func TestTheNewestStateOfEachHistoryIsFound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := newTimeline()
		disks := []disk{l.copyDisk()}
		anyDisk := func() disk { return disks[rapid.IntRange(0, len(disks)-1).Draw(t, "disk")] }
		anyTime := func() time.Time { return time.Unix(rapid.Int64Range(0, 4e9).Draw(t, "time"), 0) }
		upload := func(t *rapid.T) {
			l.upload(rapid.SampledFrom([]string{"s3://b", "s3://b/prod", "s3://b/moved/prod"}).Draw(t, "path"), anyTime(), anyTime())
		}
		t.Repeat(map[string]func(*rapid.T){
			"change": func(*rapid.T) { l.change() }, "elect": func(*rapid.T) { l.elect() },
			"upload": upload, "upload again": upload,
			"copy the disk":     func(*rapid.T) { disks = append(disks, l.copyDisk()) },
			"restore":           func(*rapid.T) { l.restore(anyDisk()) },
			"start from images": func(*rapid.T) { l.startFrom(anyDisk()); l.elect() },
			"recover":           func(*rapid.T) { l.startFrom(anyDisk()); l.restore(l.copyDisk()) },
		})
		heads := slices.DeleteFunc(slices.Clone(l.objects), func(object Object) bool {
			return slices.ContainsFunc(l.objects, func(other Object) bool {
				own, others := l.uploads[object.hash].steps, l.uploads[other.hash].steps
				return len(own) < len(others) && slices.Equal(own, others[:len(own)])
			})
		})
		got, err := NewestOfEachHistory(rapid.Permutation(l.objects).Draw(t, "order"), l.readLineage)
		if want := slices.Compact(l.lastSteps(heads)); err != nil || !slices.Equal(l.lastSteps(got), want) {
			t.Fatalf("the newest states end with the steps %v, want %v; %v", l.lastSteps(got), want, err)
		}
	})
}

func TestAHistoryMayHaveMoreElectionsThanALineage(t *testing.T) {
	l := newTimeline()
	for i := range 1000 {
		if l.elect(); i%100 == 0 {
			l.upload("s3://b", time.Time{}, time.Time{})
		}
	}
	downloads := 0
	got, err := NewestOfEachHistory(slices.Clone(l.objects), func(object Object) (fsm.Lineage, error) {
		downloads++
		return l.readLineage(object)
	})
	if err != nil || !slices.Equal(got, l.objects[9:]) || downloads != 5 {
		t.Errorf("after %d downloads the newest are %v, %v", downloads, got, err)
	}
	got, err = NewestOfEachHistory(l.objects, func(Object) (fsm.Lineage, error) { return nil, ErrDamaged })
	if !errors.Is(err, ErrDamaged) || !slices.Equal(got, l.objects[9:]) {
		t.Errorf("without a download the newest are %v, %v", got, err)
	}
}

func TestTheNamesOfAnOlderVersionLeaveNoDoubtUnsaid(t *testing.T) {
	at := func(seconds, generation, index int) Object {
		savedAt := time.Unix(int64(seconds), 0).UTC().Format(timeLayout)
		object, _ := parseObject(fmt.Sprintf("s3://b/c/%06d-%012d-%s-%016x.snapshot", generation, index, savedAt, index))
		return object
	}
	withLineage := func(object Object) Object { object.leadership = 1; return object }
	stored := func(object Object, seconds int64) Object { object.Stored = time.Unix(seconds, 0); return object }
	version := func(seconds int64, id string) Object {
		object := stored(withLineage(at(0, 1, 10)), seconds)
		object.URL += versionMark + id
		return object
	}
	upgraded := withLineage(at(9000, 2, 990))
	const hour = 3600
	for name, c := range map[string]struct{ past, newest []Object }{
		"a restore":                       {[]Object{at(0, 1, 900), at(hour, 2, 900)}, []Object{at(2*hour, 2, 950)}},
		"clocks that differ a little":     {[]Object{at(5, 1, 940)}, []Object{at(0, 1, 950)}},
		"an upgrade":                      {[]Object{at(0, 1, 900), at(hour, 2, 950)}, []Object{upgraded}},
		"images":                          {[]Object{at(0, 2, 900), at(100, 2, 410)}, []Object{at(200, 2, 420), at(60, 2, 950)}},
		"a disk of an older generation":   {[]Object{at(0, 3, 900), at(2*hour, 2, 410)}, []Object{at(3*hour, 2, 460), at(hour, 3, 950)}},
		"a disk of the same generation":   {[]Object{at(0, 1, 400)}, []Object{at(hour, 1, 950), at(2*hour, 2, 410)}},
		"a recovery that has got past":    {[]Object{at(2*hour, 2, 410)}, []Object{at(hour, 1, 950), at(3*hour, 2, 990)}},
		"images that have got past":       {[]Object{at(0, 1, 40), at(hour, 1, 800), at(3*hour, 1, 50)}, []Object{at(2*hour, 1, 900), at(4*hour, 1, 950)}},
		"a recovery and an upgrade":       {[]Object{withLineage(at(2*hour, 2, 50))}, []Object{at(hour, 1, 900), upgraded}},
		"a wrong clock":                   {[]Object{stored(at(0, 1, 10), 0), stored(at(99*hour, 1, 20), 10), stored(at(20, 1, 30), 20)}, []Object{stored(at(30, 1, 40), 30)}},
		"an object that was copied later": {[]Object{stored(at(0, 1, 10), hour), stored(at(20, 1, 30), 20)}, []Object{stored(at(30, 1, 40), 30)}},
		"versions of one object":          {[]Object{version(0, "z"), version(10, "a")}, []Object{version(20, "m")}},
		"a recovery in the original":      {nil, []Object{stored(at(0, 1, 950), 0), stored(at(30, 1, 410), 30)}},
	} {
		if got, err := NewestOfEachHistory(slices.Concat(c.past, c.newest), nil); err != nil || !slices.Equal(got, c.newest) {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, c.newest)
		}
	}
}

// The head's lineage does not reach the first object, so that of the object before the fork is read too.
func TestAForkIsFoundInALongHistory(t *testing.T) {
	l := newTimeline()
	uploadAfter := func(count int, step func()) {
		for range count {
			step()
		}
		l.upload("s3://b", time.Time{}, time.Time{})
	}
	uploadAfter(1, l.change)
	uploadAfter(200, l.elect)
	image := l.copyDisk()
	uploadAfter(5, l.change)
	l.startFrom(image)
	uploadAfter(200, l.elect)
	if got, err := NewestOfEachHistory(slices.Clone(l.objects), l.readLineage); err != nil || !slices.Equal(got, l.objects[2:]) {
		t.Errorf("the newest are %v, %v", got, err)
	}
}
