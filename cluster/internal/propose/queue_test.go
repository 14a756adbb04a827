package propose

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
)

func queued(t *testing.T, q *queue, sizes ...int) (all []*proposal) {
	t.Helper()
	for _, size := range sizes {
		waiting := &proposal{encoded: make([]byte, size)}
		if err := q.add(waiting); err != nil {
			t.Fatal(err)
		}
		all = append(all, waiting)
	}
	return all
}

// What shares an entry is bounded in number and bytes, and a proposal that is as long as
// may be has one of its own. Nothing is left behind.
func TestBatchesOfTheQueue(t *testing.T) {
	for name, test := range map[string]struct{ sizes, batches []int }{
		"as many as may be": {make([]int, MaxEntryCommands), []int{MaxEntryCommands}},
		"one more":          {make([]int, MaxEntryCommands+1), []int{MaxEntryCommands, 1}},
		"as long as may be": {[]int{MaxEntryBytes - 2, 1, 1, 1}, []int{3, 1}},
		"each too long":     {[]int{MaxEntryBytes + 1, 1, MaxEntryBytes, MaxEntryBytes}, []int{1, 1, 1, 1}},
	} {
		q := newQueue()
		all := queued(t, q, test.sizes...)
		for i, want := range test.batches {
			batch := q.popBatch()
			if len(batch) != want {
				t.Errorf("%s: batch %d has %d proposals, want %d", name, i, len(batch), want)
			}
			for _, got := range batch {
				if len(all) == 0 || got != all[0] {
					t.Fatalf("%s: batch %d is not in order", name, i)
				}
				all = all[1:]
			}
		}
		if left := q.close(errs.ErrShutdown); len(left)+len(all) > 0 {
			t.Errorf("%s: %d proposals are left", name, len(left))
		}
	}
}

// A proposal is sent, given up by its caller or refused at the end: one of these.
func TestProposalsLeaveTheQueueOnce(t *testing.T) {
	q := newQueue()
	all := queued(t, q, make([]int, MaxEntryCommands+3)...)
	if !q.remove(all[1]) || q.remove(all[1]) {
		t.Error("one that waits is not removed once")
	}
	if batch := q.popBatch(); len(batch) != MaxEntryCommands || batch[1] != all[2] || q.remove(batch[0]) {
		t.Error("one that was removed is sent, or one that was sent is removed")
	}
	left := q.close(errs.ErrShutdown)
	if len(left) != 2 || left[1] != all[len(all)-1] || q.remove(left[0]) {
		t.Errorf("%d are left at the end, or can still be removed", len(left))
	}
	if again := q.close(errors.New("later")); len(again) != 0 {
		t.Errorf("%d are left at another end", len(again))
	}
	if err := q.add(&proposal{}); !errors.Is(err, errs.ErrShutdown) {
		t.Errorf("one that comes later: %v", err)
	}
	if batch := q.nextBatch(); batch != nil {
		t.Errorf("%d are sent after the end", len(batch))
	}
}

// The sender wakes when something comes, and at the end.
func TestQueueWakesItsSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, batches := newQueue(), make(chan int, 10)
		go func() {
			defer close(batches)
			for batch := q.nextBatch(); batch != nil; batch = q.nextBatch() {
				batches <- len(batch)
			}
		}()
		for range 2 {
			synctest.Wait()
			queued(t, q, 1)
			if n := <-batches; n != 1 {
				t.Errorf("%d proposals in a batch", n)
			}
		}
		synctest.Wait()
		q.close(errs.ErrShutdown)
		if _, open := <-batches; open { // or the bubble is stuck
			t.Error("there is a batch after the end")
		}
	})
}

// Whoever gives up waiting while the queue is closed learns that the proposal was not
// sent: it is answered before it is seen to have left the queue.
func TestProposalsOfAClosedQueueAreAnswered(t *testing.T) {
	cause := errors.New("stopped")
	q, waiting := newQueue(), &proposal{}
	if err := q.add(waiting); err != nil {
		t.Fatal(err)
	}
	q.close(cause)
	if q.remove(waiting) {
		t.Error("it is still in the queue")
	}
	select {
	case out := <-waiting.done:
		if !errors.Is(out.err, cause) {
			t.Errorf("answer: %v", out.err)
		}
	default:
		t.Error("it has no answer: its outcome would be unknown")
	}
	if err := q.add(&proposal{}); !errors.Is(err, cause) {
		t.Errorf("another one: %v", err)
	}
}
