package ensemble_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// TestVerdictOfEachFault takes each fault of a replica from a running cluster to what the commands print.
// The leader is a, and the commands ask c.
func TestVerdictOfEachFault(t *testing.T) {
	const recovery = "cluster recover"
	for name, c := range map[string]struct {
		cause func(*ensemble)
		// cluster and fleet are parts of "cluster status" and of "status --stale".
		cluster, fleet []string
		// hearsLeader is true if "status --stale" passes. failure, if set, is a part of the error of a read.
		hearsLeader, advisesRecovery bool
		failure                      string
	}{
		"none": {
			cause:   func(*ensemble) {},
			cluster: []string{"leader: a failure tolerance: 1"}, fleet: []string{"Converged"}, hearsLeader: true,
		},
		"another is down": {
			cause:   func(e *ensemble) { e.kill("b") },
			cluster: []string{"leader: a failure tolerance: 0", "b: cannot be reached"}, fleet: []string{"[REPLICA_FAILED]"}, hearsLeader: true,
		},
		"both others are down": {
			cause:   func(e *ensemble) { e.kill("a"); e.kill("b") },
			cluster: []string{"no leader", "quorum lost: 1 of 3 voters answer, 2 are needed (no answer from a, b)"},
			fleet:   []string{"Not converged", "[QUORUM_LOST]", "troubleshoot the-quorum-is-lost"},
			failure: "no leader, quorum lost: 1 of 3 voters answer", advisesRecovery: true,
		},
		"it is cut off from the leader": {
			cause:   func(e *ensemble) { e.links.isolate("c", []string{"a"}, true) },
			cluster: []string{"this replica hears no leader, but b knows that a leads"}, fleet: []string{"[REPLICA_CUT_OFF]"},
		},
		"it is an image from before a removal": {
			cause:   (*ensemble).startFromOutdatedImage,
			cluster: []string{"is refused as outdated by", "replace it"},
			fleet:   []string{"[REPLICA_OUTDATED]", "troubleshoot a-replica-is-outdated"}, failure: "is refused as outdated by",
		},
		"it is fenced": {
			cause:   (*ensemble).startFenced,
			cluster: []string{"leader: a", "this replica is fenced", "c: it is fenced"}, fleet: []string{"[REPLICA_FENCED]"},
		},
		"it is fenced and alone": {
			cause:   func(e *ensemble) { e.startFenced(); e.kill("a"); e.kill("b") },
			cluster: []string{"quorum lost: 1 of 3", "this replica is fenced"}, fleet: []string{"[REPLICA_FENCED]", "troubleshoot a-replica-is-fenced"},
		},
		"its log is deleted": {
			cause:   func(e *ensemble) { must.Succeed(e.t, os.Remove(e.dataFile("c", "raft.db"))) },
			cluster: []string{"leader: a", "this replica cannot use its disk"}, fleet: []string{"troubleshoot a-replicas-files-are-damaged"},
		},
		"another has the folders of three repairs": {
			cause: func(e *ensemble) {
				for i := range 3 {
					must.Succeed(e.t, os.Mkdir(e.dataFile("b", fmt.Sprint("set-aside-", i)), 0o700))
				}
			},
			cluster: []string{"failure tolerance: 1", "b: it has repaired itself 3 times, and will not repair itself again", "discard-set-aside"},
			fleet:   []string{"[REPLICA_REPAIRED]", "discard-set-aside", "troubleshoot a-replica-has-repaired-itself"}, hearsLeader: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			with := patient()
			with.keepsLog = true
			e := formWith(t, with)
			e.eventually("a leads", func() error {
				return e.checkPrinted("a", exit.Done, []string{"leader: a"}, "cluster", "status", "--exit-code")
			})
			c.cause(e)
			code := exit.NotConverged
			if c.hearsLeader {
				code = exit.Done
			}
			// No answer may advise a recovery, also while the replica is still finding out what is wrong.
			check := func(code int, parts []string, arguments ...string) {
				e.eventually(strings.Join(arguments, " "), func() error {
					text, got := e.printed("c", arguments...)
					if strings.Contains(text, recovery) && !c.advisesRecovery {
						t.Fatalf("%v advises a recovery: %s", arguments, text)
					}
					if c.advisesRecovery {
						return wantOutput(text, got, code, append([]string{recovery}, parts...))
					}
					return wantOutput(text, got, code, parts)
				})
			}
			check(exit.Done, c.cluster, "cluster", "status")
			check(code, c.fleet, "status", "--stale")
			if c.failure != "" {
				check(exit.Failed, []string{c.failure}, "segment", "list")
			}
			if !c.advisesRecovery && strings.Contains(e.logged.String(), recovery) {
				t.Error("a log advises a recovery")
			}
		})
	}
}

// printed runs a command at a replica, and returns its exit code and all that it has printed, on one line.
func (e *ensemble) printed(name string, arguments ...string) (text string, code int) {
	stdout, stderr, code := e.try(name, arguments...)
	return strings.Join(strings.Fields(stdout+stderr), " "), code
}

func (e *ensemble) checkPrinted(name string, code int, parts []string, arguments ...string) error {
	text, got := e.printed(name, arguments...)
	return wantOutput(text, got, code, parts)
}

func wantOutput(text string, code, wantCode int, parts []string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("no %q in: %s", part, text)
		}
	}
	if code != wantCode {
		return fmt.Errorf("exit code %d, want %d: %s", code, wantCode, text)
	}
	return nil
}

func (e *ensemble) dataFile(name, file string) string {
	return filepath.Join(e.dirs[name], "data", file)
}

// startFenced restarts c as a replica whose log conflicts with the others'.
func (e *ensemble) startFenced() {
	e.kill("c")
	must.Succeed(e.t, os.WriteFile(e.dataFile("c", "fenced"), []byte("it has another history"), 0o600))
	e.start("c")
}

// startFromOutdatedImage takes an image of c, replaces b, and starts c from the image. The removal has made a
// membership key that the image lacks.
func (e *ensemble) startFromOutdatedImage() {
	image, leader := e.t.TempDir(), e.replicas["a"]
	e.kill("c")
	must.Succeed(e.t, os.CopyFS(filepath.Join(image, "data"), os.DirFS(e.dataFile("c", ""))))
	id := e.start("c").ReplicaID()
	e.eventually("c is back", func() error { return e.checkPrinted("a", exit.Done, nil, "cluster", "status", "--exit-code") })
	before, _ := leader.View().Replica(id)

	e.kill("b")
	e.eventually("b is removed", func() error { return leader.Remove(e.t.Context(), "b") })
	e.dirs["b"] = ""
	successor := e.start("b")
	e.eventually("a new b joins", func() error { return successor.Join(e.t.Context(), "a"+clusterPort) })
	e.eventually("it votes, and c has reported the new key", func() error {
		if now, _ := leader.View().Replica(id); now.MembershipKey <= before.MembershipKey {
			return fmt.Errorf("c has key %d", now.MembershipKey)
		}
		return e.checkPrinted("a", exit.Done, nil, "cluster", "status", "--expect-replicas", "3")
	})
	e.kill("c")
	// With the present count of starts it is like an image of the running replica, which no copy could take safely.
	identity := must.Value(os.ReadFile(e.dataFile("c", "identity.json")))
	e.dirs["c"] = image
	must.Succeed(e.t, os.WriteFile(e.dataFile("c", "identity.json"), identity, 0o600))
	e.start("c")
}
