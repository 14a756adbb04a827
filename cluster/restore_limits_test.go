package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func savedState(t *testing.T, replica *cluster.Replica) *bytes.Buffer {
	t.Helper()
	var saved bytes.Buffer
	_, err := replica.SaveSnapshot(t.Context(), &saved)
	must.Succeed(t, err)
	return &saved
}

func TestARestoreNeedsAHealthyMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		a := e.replicas["a"]
		e.replicas["b"].SetDraining()
		e.kill("c")
		keep := func(*fsm.Snapshot) error { return errors.New("the present state was saved") }
		if _, err := a.RestoreSnapshot(t.Context(), savedState(t, a), false, keep); !strings.Contains(fmt.Sprint(err), "only 1 of 3 voters") {
			t.Errorf("the restore ends with %v", err)
		}
		propose(t, a, register(2))
	})
}

func TestARestoreThatNoMajorityStoresEnds(t *testing.T) {
	for name, c := range map[string]struct {
		isRefused bool
		within    time.Duration
	}{
		"the snapshot is refused": {true, 11 * time.Second},
		"nothing comes of it":     {false, 121 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEnsemble(t)
				var restoring atomic.Bool
				a := e.start("a", losing(func(_ string, request any) bool { return restoring.Load() && !c.isRefused && !isHeartbeat(request) }, losesNothing))
				e.start("b")
				e.start("c")
				e.unite("a", "b", "c")
				e.waitVoters("a", "b", "c")
				saved := savedState(t, a)
				propose(t, a, register(1))
				if c.isRefused {
					for _, name := range []string{"b", "c"} {
						without("snapshots")(t, e.dirs[name])
						must.Succeed(t, os.WriteFile(filepath.Join(e.dirs[name], "snapshots"), nil, 0o600))
					}
				}
				noted := make(chan []string, 1)
				time.AfterFunc(5*time.Second, func() { noted <- a.Notes() })
				began := time.Now()
				_, err := a.RestoreSnapshot(t.Context(), saved, false, func(*fsm.Snapshot) error { restoring.Store(true); return nil })
				if !errors.Is(err, cluster.ErrUnknownOutcome) || !errors.Is(a.Err(), cluster.ErrRestoreOpen) || time.Since(began) > c.within {
					t.Errorf("after %s the restore ends with %v, and the leader with %v", time.Since(began), err, a.Err())
				}
				if notes := <-noted; !strings.Contains(strings.Join(notes, ""), "a restore has been under way") {
					t.Errorf("the notes were %q", notes)
				}
				e.kill("a")
				if view := read(t, e.start("a")); !hasNode(view, 1) {
					t.Errorf("a has %v", nodeIDs(view))
				}
			})
		})
	}
}
