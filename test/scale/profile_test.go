//go:build e2e

package scale_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

func (r *run) leader() (leader *process.Replica) {
	r.until("led", 200*time.Millisecond, func() bool {
		for _, leader = range r.members {
			if r.metricOf(leader, "slimcp_cluster_is_leader") == 1 {
				return true
			}
		}
		return false
	})
	return leader
}

func (r *run) profileLeader() (wait func()) { return r.profile(r.leader(), "") }

// profile begins a CPU profile if the flags ask for one. The result waits for its end.
func (r *run) profile(member *process.Replica, suffix string) (wait func()) {
	if *profiles == "" {
		return func() {}
	}
	if err := os.MkdirAll(*profiles, 0o750); err != nil {
		r.Fatal(err)
	}
	path := filepath.Join(*profiles, r.name+"."+filepath.Base(r.Name())+suffix+".pprof")
	saved := make(chan error, 1)
	go func() {
		profile, err := profileOf(member, fmt.Sprintf("profile?seconds=%.0f", min(*churnTime, time.Minute).Seconds()))
		if err == nil {
			err = os.WriteFile(path, profile, 0o600)
		}
		saved <- err
	}()
	return func() {
		if err := <-saved; err != nil {
			r.Fatal(err)
		}
	}
}

// liveHeap returns the megabytes that a replica keeps. One collection also leaves whatever was allocated
// while it ran, such as the buffers of a snapshot, so this takes the least of three.
func (r *run) liveHeap(member *process.Replica) float64 {
	return min(r.heapAfterCollection(member), r.heapAfterCollection(member), r.heapAfterCollection(member))
}

// heapAfterCollection is in megabytes. A replica pauses between two profiles.
func (r *run) heapAfterCollection(member *process.Replica) float64 {
	var bytes float64
	r.until("profiled", time.Second, func() bool {
		profile, _ := profileOf(member, "heap?gc=1&debug=1")
		_, figures, _ := strings.Cut(string(profile), "# HeapAlloc = ")
		_, err := fmt.Sscan(figures, &bytes)
		return err == nil
	})
	return bytes / 1e6
}

func profileOf(member *process.Replica, query string) ([]byte, error) {
	client := http.Client{Timeout: 2 * time.Minute}
	response, err := client.Get("http://" + member.Admin + "/debug/pprof/" + query)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s of %s: %s", query, member.Member.Name, response.Status)
	}
	return io.ReadAll(response.Body)
}
