package judge_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
)

// Each script begins with the state "a b". "+" adds a name, "<" restores, and "=" reads. "?" after a sign
// marks a call that was not acknowledged. Only the last read may be wrong.
func TestHistory(t *testing.T) {
	for script, right := range map[string]bool{
		"= a b":                       true,
		"= a":                         false,
		"= a b c":                     false,
		"+ c; = a b":                  false,
		"+ c; +? c; = a b":            false,
		"+? c; = a b; = a b c":        true,
		"+? c; = a b c; = a b":        false,
		"< a; = a":                    true,
		"< a; = a b":                  false,
		"<? a; = a; = a":              true,
		"<? a; = a b; = a b":          true,
		"<? a; = a; = a b":            false,
		"<? a; = a b; = a":            false,
		"<? a; + c; = a c":            true,
		"<? a; + c; = a":              false,
		"<? a; = a b; < a; = a":       true,
		"+? c; < a; = a c":            true,
		"+ c; <? a; = a c":            false,
		"<? a; + c; = a b c; = a b c": true,
	} {
		history := judge.NewHistory([]string{"a", "b"})
		var err error
		for call := range strings.SplitSeq(script, "; ") {
			if err != nil {
				t.Errorf("%s: an early read is wrong: %v", script, err)
			}
			words := strings.Fields(call)
			switch acknowledged := len(words[0]) == 1; call[0] {
			case '+':
				history.Add(words[1], acknowledged)
			case '<':
				history.Restore(words[1:], acknowledged)
			default:
				err = history.Read(words[1:])
			}
		}
		if (err == nil) != right {
			t.Errorf("%s: %v", script, err)
		}
	}
}

func TestRestoreIsDroppedOnlyOnceAReadShowsIt(t *testing.T) {
	for read, want := range map[string]bool{"a": false, "a b": true} {
		history := judge.NewHistory([]string{"a", "b"})
		history.Restore([]string{"a"}, false)
		early := history.RestoreWasDropped()
		if err := history.Read(strings.Fields(read)); err != nil || early || history.RestoreWasDropped() != want {
			t.Errorf("read %q: %v; dropped before it: %v, after it: %v", read, err, early, history.RestoreWasDropped())
		}
	}
}

func TestVerdict(t *testing.T) {
	const broken = judge.Verdict("")
	helpful := []string{"Error: raft.db is damaged; set the data directory aside"}
	complaint := []string{"2027-01-01T00:00:00Z [ERROR] raft.db was deleted: replace this replica"}
	for name, c := range map[string]struct {
		replica judge.Replica
		want    judge.Verdict
	}{
		"well":                 {judge.Replica{Serves: true, Votes: true}, judge.Serves},
		"without a vote":       {judge.Replica{Serves: true}, judge.Pending},
		"unfed":                {judge.Replica{Votes: true, Output: complaint}, judge.Pending},
		"fenced":               {judge.Replica{Fence: "why"}, broken},
		"stopped":              {judge.Replica{Ended: true, ExitCode: 11, Output: helpful}, broken},
		"interrupted, fenced":  {judge.Replica{Harm: judge.Interrupted, Fence: "why"}, broken},
		"interrupted, stopped": {judge.Replica{Harm: judge.Interrupted, Ended: true, ExitCode: 11, Output: helpful}, judge.NeedsRestart},
		"damaged, mended":      {judge.Replica{Harm: judge.Damaged, Serves: true, Votes: true, Output: complaint}, judge.Serves},
		"damaged, silent":      {judge.Replica{Harm: judge.Damaged}, judge.Pending},
		"damaged, complains":   {judge.Replica{Harm: judge.Damaged, Output: complaint}, judge.Pending},
		"damaged, fenced":      {judge.Replica{Harm: judge.Damaged, Fence: "why"}, judge.Pending},
		"fenced, serves":       {judge.Replica{Harm: judge.Damaged, Fence: "why", Serves: true}, broken},
		"damaged, stopped":     {judge.Replica{Harm: judge.Damaged, Ended: true, ExitCode: 11, Output: helpful}, judge.NeedsRestart},
		"damaged, for good":    {judge.Replica{Harm: judge.Damaged, Ended: true, ExitCode: 10, Output: helpful}, broken},
		"damaged, no failure":  {judge.Replica{Harm: judge.Damaged, Ended: true, Output: helpful}, broken},
	} {
		if got, err := c.replica.Verdict(); got != c.want || (err != nil) != (c.want == broken) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestCheckStop(t *testing.T) {
	for output, right := range map[string]bool{
		"Error: identity.json is damaged; set the data directory aside":            true,
		"Error: the disk has failed.\nCheck it, and start the replica again":       true,
		`Error: a restore was interrupted: run "slim-cp snapshot restore" again`:   true,
		"Error: sync /data: input/output error":                                    false,
		"Error: sync /data: input/output error; restart it":                        true,
		"Error: log entry 7 is damaged":                                            false,
		"Error: raft.db was deleted or replaced":                                   false,
		"Error: snapshot: restore: remove /data/x: input/output error":             false,
		"Error: it has failed: restart it":                                         false,
		"Error: log entry 7 is damaged\n2027-01-01T00:00:00Z [WARN] a: check this": false,
		"Error: the log is damaged: replace the replica\npanic: page 3":            false,
		"unexpected fault address 0x7f\nfatal error: fault":                        false,
		"": false,
	} {
		if err := judge.CheckStop(11, strings.Split(output, "\n")); (err == nil) != right {
			t.Errorf("%q: %v", output, err)
		}
	}
}

func TestSetAside(t *testing.T) {
	const own, flipped, other = "4f2a-77c1", "4f2a-77c3", "90be-1d05"
	for name, c := range map[string]struct {
		harm    judge.Harm
		cluster string
		right   bool
	}{
		"damaged":                  {judge.Damaged, own, true},
		"without an identity":      {judge.Damaged, "", true},
		"with a damaged identity":  {judge.Damaged, flipped, true},
		"of another cluster":       {judge.Damaged, other, false},
		"sound":                    {judge.Unharmed, own, false},
		"sound, after a hung sync": {judge.Interrupted, own, false},
	} {
		if err := (judge.SetAside{Harm: c.harm, ClusterOfFiles: c.cluster, Cluster: own}).Check(); (err == nil) != c.right {
			t.Errorf("%s: %v", name, err)
		}
	}
}
