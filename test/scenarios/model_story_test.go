package scenarios_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The story of a round has steps and remarks. A step follows from the seed alone, so it names its
// target by group and node. A remark depends on the run: a step that found nothing to break, or a
// remedy of the judge. Nothing that a remark tells of may decide a later step.

// note adds a step. The judge's remedies use the code of the steps, but are remarks.
func (m *model) note(format string, args ...any) {
	if m.judging {
		m.remark(format, args...)
		return
	}
	step := fmt.Sprintf(format, args...)
	m.steps = append(m.steps, step)
	m.tell(fmt.Sprintf("EVENT %d: %s", len(m.steps), step))
}

func (m *model) remark(format string, args ...any) { m.tell("REMARK " + fmt.Sprintf(format, args...)) }

// miss remarks that a step has found nothing to act on. Such a step is not drawn again.
func (m *model) miss(why string) {
	m.missed = true
	m.remark("nothing happens: %s", why)
}

func (m *model) tell(line string) {
	m.story = append(m.story, time.Now().Format("15:04:05.000 ")+line)
	m.w.Note(line)
	if *modelLog {
		fmt.Fprintln(os.Stderr, line)
	}
}

func (m *model) printStory() {
	if m.t.Failed() && !*modelLog {
		m.t.Logf("the steps were:\n  %s", strings.Join(m.story, "\n  "))
	}
}

// The second world gives its links other ids and other ends, and its dials are slow. So it differs
// from the first far more than two runs of one world do.
func TestSeedRepeatsItsSteps(t *testing.T) {
	suite.Long(t)
	suite.Heavy(t)
	t.Parallel()
	const seed = 3
	for name, play := range map[string]func(*testing.T, round) []string{"with sweeps": playRound, "without sweeps": playRoundWithoutSweeps} {
		t.Run(name, func(t *testing.T) {
			first := play(t, round{seed: seed, rests: 2, options: world.Options{Seed: seed}})
			second := play(t, round{seed: seed, rests: 2, options: world.Options{Seed: seed + 1, DialTime: dialTime}})
			if !slices.ContainsFunc(first, func(step string) bool { return strings.HasPrefix(step, "break") }) {
				t.Fatalf("no step breaks a link: %q", first)
			}
			for i := range min(len(first), len(second)) {
				if first[i] != second[i] {
					t.Fatalf("step %d is %q in one run and %q in the other", i+1, first[i], second[i])
				}
			}
			if len(first) != len(second) {
				t.Errorf("one run has %d steps and the other %d", len(first), len(second))
			}
		})
	}
}

func TestJournalTellsARunInOrder(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	withSites(t, world.Options{Journal: true}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.addGroups("a", "b")
		s.Note("an application starts")
		s.Network.Node("a/n").Announce(world.Name("latecomer"))
		s.Converge()
		path, err := s.SaveJournal()
		if err != nil {
			t.Fatal(err)
		}
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		rest := string(content)
		for _, want := range []string{"an application starts", "LOG ", "latecomer", "TO b/n", "latecomer", "FROM b/n", "node_reconciled"} {
			var found bool
			if _, rest, found = strings.Cut(rest, want); !found {
				t.Fatalf("%q is not in its place in\n%s", want, content)
			}
		}
	})
}
