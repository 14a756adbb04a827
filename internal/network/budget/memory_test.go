package budget_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// TestMemoryIsShared: one owner cannot have what others need.
func TestMemoryIsShared(t *testing.T) {
	m := budget.NewMemory(100, 60)
	release, ok := m.TryAcquire("a", 50)
	if !ok {
		t.Fatal("there is room")
	}
	if _, ok := m.TryAcquire("a", 20); ok {
		t.Error("one owner has more than it may")
	}
	if _, ok := m.TryAcquire("b", 60); ok {
		t.Error("more than there is")
	}
	if _, ok := m.TryAcquire("b", 50); !ok {
		t.Error("no room for another owner")
	}
	release()
	release()
	if used, refused := m.Used(), m.Refused(); used != 50 || refused != 2 {
		t.Errorf("%d bytes are used, %d were refused", used, refused)
	}
	if _, ok := m.TryAcquire("a", 50); !ok {
		t.Error("what was given back is not there")
	}
}

// TestMemoryOfAnOwnerIsUsable: an owner may have all of its share, and no byte more.
func TestMemoryOfAnOwnerIsUsable(t *testing.T) {
	m := budget.NewMemory(100, 60)
	if _, ok := m.TryAcquire("a", 60); !ok {
		t.Error("an owner cannot have its share")
	}
	if _, ok := m.TryAcquire("a", 1); ok {
		t.Error("an owner has more than its share")
	}
}

// TestMemoryIsGivenBackOnce: a second release does not free what another caller holds.
func TestMemoryIsGivenBackOnce(t *testing.T) {
	m := budget.NewMemory(100, 100)
	must.Value(m.Acquire(t.Context(), 50))
	release := must.Value(m.Acquire(t.Context(), 50))
	release()
	release()
	if used := m.Used(); used != 50 {
		t.Errorf("%d bytes are used, want 50", used)
	}
}

// TestMemoryIsGivenInOrder: who waits longest is next, a large one too, and one that
// gives up makes room.
func TestMemoryIsGivenInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := budget.NewMemory(100, 100)
		first, err := m.Acquire(t.Context(), 60)
		if err != nil {
			t.Fatal(err)
		}
		got := make(chan string, 3)
		acquire := func(ctx context.Context, name string, bytes int) {
			release, err := m.Acquire(ctx, bytes)
			if err != nil {
				got <- name + " gave up"
				return
			}
			got <- name
			release()
		}
		ctx, cancel := context.WithCancel(t.Context())
		go acquire(t.Context(), "all", 1000)
		synctest.Wait()
		go acquire(ctx, "small", 10)
		synctest.Wait()
		select {
		case name := <-got:
			t.Fatalf("%s did not wait", name)
		default:
		}
		if _, ok := m.TryAcquire("", 10); ok {
			t.Error("it overtook who waits")
		}
		cancel()
		if name := <-got; name != "small gave up" {
			t.Errorf("got %s", name)
		}
		first()
		if name := <-got; name != "all" {
			t.Errorf("got %s", name)
		}
		synctest.Wait()
		if used := m.Used(); used != 0 {
			t.Errorf("%d bytes are used", used)
		}
		canceled, stop := context.WithCancel(t.Context())
		stop()
		hold, _ := m.Acquire(t.Context(), 100)
		if _, err := m.Acquire(canceled, 1); !errors.Is(err, context.Canceled) {
			t.Errorf("a wait that was given up: %v", err)
		}
		hold()
	})
}

// TestMemoryAddsUp: whatever comes in whatever order, no more is held than there is,
// and in the end all is there.
func TestMemoryAddsUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := budget.NewMemory(100, 50)
		held := map[int]func(){}
		next := 0
		t.Repeat(map[string]func(*rapid.T){
			"try": func(t *rapid.T) {
				if release, ok := m.TryAcquire(rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "owner"), rapid.IntRange(1, 60).Draw(t, "bytes")); ok {
					held[next] = release
					next++
				}
			},
			"release": func(t *rapid.T) {
				for key, release := range held {
					release()
					delete(held, key)
					return
				}
			},
			"": func(t *rapid.T) {
				if used := m.Used(); used < 0 || used > 100 {
					t.Fatalf("%d bytes are used", used)
				}
			},
		})
		for _, release := range held {
			release()
		}
		if used := m.Used(); used != 0 {
			t.Fatalf("%d bytes are never given back", used)
		}
	})
}
