package fleetfile

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestFileWithoutTopologyLeavesWhatWasApplied(t *testing.T) {
	const applied = shared + "\nlimits: {groups: 7}\nnames: {rules: [{match: a/b/*, announce: []}]}\n"
	s := newState(t)
	r := s.boot("one", "")
	s.topologyApply(applied)
	settled := func(r *replica, want string) {
		t.Helper()
		s.wantActive(want)
		if r.OtherAuth() || r.Note() != "" || strings.Contains(r.log.String(), "[WARN]") || strings.Contains(r.log.String(), "[ERROR]") {
			t.Errorf("keeps nodes out: %v, note %q, log:\n%s", r.OtherAuth(), r.Note(), r.log.String())
		}
	}
	settled(r, applied)
	r.Reload(t.Context())
	settled(r, applied)
	settled(s.boot("one", ""), applied)
	settled(s.boot("two", ""), applied)

	// A changed file changes only the sections that it sets, and differs only in those.
	r.file = "sessions: {failover_grace: 2s}"
	r.Reload(t.Context())
	settled(r, applied+r.file)
	settled(s.boot("one", "sessions: {failover_grace: 3s}"), applied+"sessions: {failover_grace: 3s}")
	if note := r.Note(); !strings.Contains(note, "file: sessions (") {
		t.Errorf("the note is %q", note)
	}
}

func TestFileThatIsActiveResetsWhatItDrops(t *testing.T) {
	s := newState(t)
	s.boot("one", "limits: {groups: 7}")
	s.boot("one", "")
	s.wantActive("")
}

func TestKeepInTheFileOfAReplica(t *testing.T) {
	s := newState(t)
	r := s.boot("one", shared)
	r.file = strings.Replace(shared, secret, "keep", 1) + "\nlimits: {groups: 7}"
	r.Reload(t.Context())
	s.wantActive(shared + "\nlimits: {groups: 7}")
	if note := r.Note(); note != "" {
		t.Errorf("the note is %q", note)
	}
	r.file = strings.Replace(shared, secret, "keep, b: keep", 1)
	r.Reload(t.Context())
	s.wantActive(shared + "\nlimits: {groups: 7}")
	if note := r.Note(); !strings.Contains(note, "pending") || !strings.Contains(note, `group "b" has no secret to keep`) {
		t.Errorf("the note is %q", note)
	}
}

func TestHistorySaysWhatAFileChanged(t *testing.T) {
	s := newState(t)
	s.boot("one", none)
	r := s.boot("one", shared)
	r.file += "\nsessions: {failover_grace: 2s}"
	r.Reload(t.Context())
	history := s.store.View().History()
	for i, want := range []string{
		`on=start changed="topology.links[hub].neighbors: (not set) -> [\"*\"]"`,
		`on=start changed="topology.registration_auth.type: none -> ` + fsm.SharedSecret + `" changed="topology.registration_auth.secrets.a: (not set) -> (a secret)"`,
		`on=SIGHUP changed="sessions.failover_grace: 1s -> 2s"`,
	} {
		if got := history[i].Subject; !strings.HasSuffix(got, want) {
			t.Errorf("the subject is %s, want the end %s", got, want)
		}
	}
}

// Neither "keep" nor the removal of a group makes the file's document one of "topology apply".
func TestFileResetsWhatItDropsWhateverBecameOfItsSecrets(t *testing.T) {
	const limited = "\nlimits: {groups: 7}"
	s := newState(t)
	s.boot("one", apiMode+limited)
	s.removeGroup("a")
	revive := &slimcppb.AddGroup{Secret: &slimcppb.GroupSecret{Group: "a", Secret: []byte(secret)}, MayRevive: true}
	s.apply(&slimcppb.Command{Payload: &slimcppb.Command_AddGroup{AddGroup: revive}})
	s.boot("one", apiMode)
	s.wantActive(apiMode)

	kept := strings.ReplaceAll(apiMode, secret, "keep")
	s.boot("one", kept+limited)
	s.boot("one", kept)
	s.wantActive(apiMode)
}

func TestFileThatDropsASectionInVainSaysSo(t *testing.T) {
	s := newState(t)
	r := s.boot("one", apiMode+"\nlimits: {groups: 7}")
	s.topologyApply(shared + "\nlimits: {groups: 7}")
	r.file = "topology: {registration_auth: {type: shared_secret}}"
	r.Reload(t.Context())
	s.wantActive(shared + "\nlimits: {groups: 7}")
	r.wantLog("[WARN]", "topology apply", `"topology.registration_auth.secrets"`, `"limits"`)
}
