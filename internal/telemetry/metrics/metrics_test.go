package metrics_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// What costs is found once for all that ask at a time, and not again at once.
func TestCachedIsFoundOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		found := 0
		cached := metrics.NewCached(10*time.Second, func() int {
			<-time.After(100 * time.Millisecond)
			found++
			return found
		})
		values := make(chan int, 5)
		for range cap(values) {
			go func() {
				value, ok := cached.Get()
				if !ok {
					t.Error("no value")
				}
				values <- value
			}()
		}
		for range cap(values) {
			if value := <-values; value != 1 {
				t.Errorf("value %d", value)
			}
		}
		<-time.After(9 * time.Second)
		if value, _ := cached.Get(); value != 1 {
			t.Errorf("after 9 s: %d", value)
		}
		<-time.After(2 * time.Second)
		if value, _ := cached.Get(); value != 2 {
			t.Errorf("after 11 s: %d", value)
		}
	})
}

// A scrape does not wait for what takes long, and shows what was found before.
func TestCachedDoesNotHoldUpAScrape(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		takes := time.Minute
		cached := metrics.NewCached(time.Second, func() time.Duration { <-time.After(takes); return takes })
		begun := time.Now()
		if _, ok := cached.Get(); ok || time.Since(begun) > 5*time.Second {
			t.Errorf("found %v after %s", ok, time.Since(begun))
		}
		<-time.After(2 * time.Minute)
		begun = time.Now()
		if value, ok := cached.Get(); !ok || value != takes || time.Since(begun) > 5*time.Second {
			t.Errorf("%s, %v after %s", value, ok, time.Since(begun))
		}
		<-time.After(5 * time.Minute) // the last find ends
	})
}

// A find that takes long is made less often, but at least once a minute.
func TestCachedTakesLittleOfTheTime(t *testing.T) {
	for takes, want := range map[time.Duration]int{time.Millisecond: 60, time.Second: 3, 10 * time.Second: 1} {
		synctest.Test(t, func(t *testing.T) {
			begun := 0
			cached := metrics.NewCached(time.Second, func() int { begun++; <-time.After(takes); return begun })
			for range 60 {
				go cached.Get()
				<-time.After(time.Second)
			}
			if begun < want-2 || begun > want+1 {
				t.Errorf("%s: %d finds in a minute, want %d", takes, begun, want)
			}
			<-time.After(time.Minute)
		})
	}
}

// What the Raft library counts goes to the registry, with the labels of peers, until it
// is released.
func TestCollectRaft(t *testing.T) {
	registry := prometheus.NewRegistry()
	release, err := metrics.CollectRaft(registry)
	if err != nil {
		t.Fatal(err)
	}
	gometrics.IncrCounter([]string{"raft", "apply"}, 3)
	gometrics.MeasureSinceWithLabels([]string{"raft", "replication", "heartbeat"}, time.Now(), []gometrics.Label{{Name: "peer_id", Value: "cp-2"}})
	release()
	gometrics.IncrCounter([]string{"raft", "apply"}, 4)
	s := scrape.Collect(t, registry)
	if got := s.Series["raft_apply"]; got != 3 {
		t.Errorf("raft_apply is %v", got)
	}
	if got := s.Series[`raft_replication_heartbeat_count{peer_id="cp-2"}`]; got != 1 {
		t.Errorf("heartbeats are %v", got)
	}
	for _, m := range metrics.RaftMetrics {
		if !m.Peer && !s.Has(m.Exported()) {
			t.Errorf("%s is not shown before it is counted", m.Exported())
		}
		if !strings.HasSuffix(m.Help, ".") || m.Type != "counter" && m.Type != "gauge" && m.Type != "summary" {
			t.Errorf("%+v", m)
		}
	}
}

func TestRegistry(t *testing.T) {
	s := scrape.Collect(t, metrics.NewRegistry("v1.2.3"))
	for _, name := range []string{"go_goroutines", "go_memstats_heap_alloc_bytes", "process_open_fds", "process_start_time_seconds"} {
		if !s.Has(name) {
			t.Errorf("%s is not there", name)
		}
	}
	if !strings.Contains(s.Text, `version="v1.2.3"} 1`) {
		t.Error("no version")
	}
}
