package fsm

import (
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func awayCommand(id string, last SessionName) *slimcppb.Command {
	away := &slimcppb.MarkAway{NodeId: id, LastSession: last.Proto()}
	return &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_MarkAway{MarkAway: away}}
}

// linkedInSchema6 is linked under siblingSchema.
func linkedInSchema6(t tester, groups string, segments ...string) *sites {
	return newSites(t, siblingSchema, strings.Split(groups, ""), linked(t, groups, segments...).segments...)
}

func (s *sites) leave(group string) {
	s.t.Helper()
	s.lose(s.sessions[group])
	s.must(awayCommand(group+"/n", s.sessions[group]))
}

// wantRevised checks that the last command made the routes of an instance pending, and that a
// snapshot has the same services.
func (s *sites) wantRevised(group string) {
	s.t.Helper()
	if err := s.view().Check(); err != nil {
		s.t.Fatalf("%v", err)
	}
	s.reopen()
	record, _ := s.view().NameRecord(instanceIn(group))
	if revision := max(s.view().NameRevision(record), s.view().meta.TreesRevision); revision != s.view().Index() {
		s.t.Fatalf("revision %d at index %d", revision, s.view().Index())
	}
}

func TestAnInstanceThatIsAwayServesOnlyCallersWithoutAnother(t *testing.T) {
	s := linkedInSchema6(t, "abcd", "ab bc cd")
	s.setRules(false, &slimcppb.NameRule{Match: "org/*/*", Nearest: true})
	s.start("a")
	s.leave("a")
	s.want("a", "ba cb dc")
	s.start("d")
	s.want("a", "")
	s.want("d", "ab bc cd")

	s.leave("d")
	s.want("a", "ba")
	s.wantRevised("a")
	s.want("d", "cd")

	s.register("a", "n")
	s.want("a", "ba cb dc")
	s.wantRevised("d")
	s.want("d", "")
}

func TestAGroupIsNearWhileOneOfItsInstancesIsNotAway(t *testing.T) {
	s := linkedInSchema6(t, "ab", "ab")
	s.setRules(false, &slimcppb.NameRule{Match: "org/*/*", Nearest: true})
	s.start("ab")
	sibling := s.register("a", "sibling")
	s.announce(sibling, appName("svc", 1))
	s.leave("a")
	s.want("b", "")
	s.withdraw(sibling, appName("svc", 1))
	s.want("b", "ab")
	s.wantRevised("b")
}

func TestOnlyThePresentAbsenceIsMarked(t *testing.T) {
	s := linkedInSchema6(t, "ab", "ab")
	s.refuse(awayCommand("a/n", s.sessions["a"]), ErrStale)
	s.lose(s.sessions["a"])
	s.refuse(awayCommand("a/n", s.sessions["b"]), ErrStale)
	s.refuse(awayCommand("x/n", s.sessions["a"]), ErrUnknownNode)

	s = linked(t, "ab", "ab")
	s.lose(s.sessions["a"])
	s.refuse(awayCommand("a/n", s.sessions["a"]), ErrInactiveSchema)
}
