package fleetfile

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	apiMode = "topology: {registration_auth: {type: shared_secret, secrets: {a: " + secret + ", b: " + secret + "}}}"
	onlyB   = "topology: {registration_auth: {type: shared_secret, secrets: {b: " + secret + "}}}"
	waiting = apiMode + "\nsessions: {failover_grace: 2s}"
)

func (s *replicatedState) removeGroup(group string) {
	s.t.Helper()
	s.apply(&slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: group}}})
}

// A group that an operator removed stays so while the file says what it said
// before, however the replica is asked to look at it.
func TestRemovedGroupDoesNotComeBackWithAnUnchangedFile(t *testing.T) {
	s := newState(t)
	r := s.boot("one", apiMode)
	other := s.boot("two", apiMode)
	s.wantProposals(2) // the second only notes the file
	s.removeGroup("a")
	for _, replica := range []*replica{r, other} {
		replica.Reload(t.Context())
	}
	s.boot("one", apiMode)
	s.wantProposals(0)
	s.wantActive(onlyB)
	s.removeGroup("b")
	r.Reload(t.Context())
	s.wantProposals(0)
	if groups := s.store.View().SecretGroups(); len(groups) != 0 {
		t.Errorf("groups %v may register", groups)
	}
}

// A file that changes for another reason waits, also over a restart, until the group's secret is gone from it.
func TestRemovedGroupDoesNotComeBackWithAChangedFile(t *testing.T) {
	s := newState(t)
	r := s.boot("one", apiMode)
	s.removeGroup("a")
	r.file = waiting
	r.Reload(t.Context())
	for _, replica := range []*replica{r, s.boot("one", waiting)} {
		if note := replica.Note(); !strings.HasPrefix(note, "pending") || !strings.Contains(note, "group a") {
			t.Errorf("the note is %q", note)
		}
	}
	s.wantActive(onlyB)
	r.file = onlyB + "\nsessions: {failover_grace: 2s}"
	r.Reload(t.Context())
	s.wantActive(r.file)
}

func TestRemovedGroupComesBackWithANewSecretInTheFile(t *testing.T) {
	s := newState(t)
	r := s.boot("one", apiMode)
	s.removeGroup("a")
	r.file = strings.Replace(apiMode, secret, secret+"-new", 1)
	r.Reload(t.Context())
	if _, ok := s.store.View().Secret("a"); !ok {
		t.Error("the nodes of the group cannot register")
	}
}
