package compat

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var record = flag.String("record", "", "write testdata/promised/VERSION instead of checking; record.sh does that")

// Surface holds what programs can depend on: for each subject, such as a command, its
// properties, such as its flags. A property has no spaces.
type Surface map[string][]string

// Add notes that a subject exists and has these properties.
func (s Surface) Add(subject string, properties ...string) {
	s[subject] = append(s[subject], properties...)
}

// Keeps fails the test for each subject or property that testdata/promised/VERSION/KIND.txt has
// and the surface lacks. That file has a line "SUBJECT: PROPERTY ..." for each subject. The file given-up.txt
// beside it lists, in the same form, the properties whose loss the changelog announces with an upgrade step.
func (s Surface) Keeps(tb testing.TB, kind string) {
	tb.Helper()
	for subject := range s {
		if strings.Contains(subject, ":") {
			tb.Fatalf("the subject %q has a colon, so it would drop out of a record", subject)
		}
	}
	if *record != "" {
		if err := s.recordIn(filepath.Join(promises(tb), *record, kind+".txt")); err != nil {
			tb.Fatal(err)
		}
		return
	}
	for _, promise := range Promised(tb, kind+".txt") {
		promised, err := os.ReadFile(promise.Path)
		if err != nil {
			tb.Fatal(err)
		}
		for _, line := range s.WithGivenUp(tb, filepath.Dir(promise.Path)).Lacks(string(promised)) {
			tb.Errorf("BREAK in %s of %s: %s", kind, promise.Version, line)
		}
	}
}

// WithGivenUp returns the surface with the properties that given-up.txt in a version's folder lists for its subjects.
func (s Surface) WithGivenUp(tb testing.TB, folder string) Surface {
	tb.Helper()
	givenUp, err := os.ReadFile(filepath.Join(folder, "given-up.txt"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		tb.Fatal(err)
	}
	offered := ParseSurface(string(givenUp))
	maps.DeleteFunc(offered, func(subject string, _ []string) bool { _, stays := s[subject]; return !stays })
	for subject, properties := range s {
		offered.Add(subject, properties...)
	}
	return offered
}

// recordIn writes the surface to a file. If an earlier run wrote that file, only what both runs
// saw stays, because a value that depends on timing is no promise.
func (s Surface) recordIn(path string) error {
	earlier, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return os.WriteFile(path, []byte(s.String()), 0o644)
	} else if err != nil {
		return err
	}
	both := Surface{}
	for line := range strings.Lines(string(earlier)) {
		subject, properties, _ := strings.Cut(line, ":")
		if present, ok := s[subject]; ok {
			both[subject] = slices.DeleteFunc(strings.Fields(properties), func(property string) bool {
				return !slices.Contains(present, property)
			})
		}
	}
	return os.WriteFile(path, []byte(both.String()), 0o644)
}

// ParseSurface reads what String has written.
func ParseSurface(text string) Surface {
	surface := Surface{}
	for line := range strings.Lines(text) {
		subject, properties, _ := strings.Cut(line, ":")
		surface.Add(subject, strings.Fields(properties)...)
	}
	return surface
}

// Lacks returns a line for each subject or property that a recorded surface has, and this one does not.
func (s Surface) Lacks(promised string) (lines []string) {
	for line := range strings.Lines(promised) {
		subject, properties, _ := strings.Cut(line, ":")
		present, ok := s[subject]
		if !ok {
			lines = append(lines, subject+" is gone")
			continue
		}
		for property := range strings.FieldsSeq(properties) {
			if !slices.Contains(present, property) {
				lines = append(lines, subject+" has lost "+property)
			}
		}
	}
	return lines
}

func (s Surface) String() string {
	var text strings.Builder
	for _, subject := range slices.Sorted(maps.Keys(s)) {
		properties := slices.Compact(slices.Sorted(slices.Values(s[subject])))
		fmt.Fprintln(&text, strings.Join(append([]string{subject + ":"}, properties...), " "))
	}
	return text.String()
}

// Commands returns every command of a program, hidden ones too, with its aliases and flags.
func Commands(root *cobra.Command) Surface {
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	surface := Surface{}
	surface.addCommand(root)
	return surface
}

func (s Surface) addCommand(command *cobra.Command) {
	path := command.CommandPath()
	s.Add(path)
	for _, alias := range command.Aliases {
		s.Add(path, "alias="+alias)
	}
	for _, flags := range []*pflag.FlagSet{command.LocalFlags(), command.InheritedFlags()} {
		flags.VisitAll(func(flag *pflag.Flag) {
			s.Add(path, "--"+flag.Name+"="+flag.Value.Type())
			if flag.Shorthand != "" {
				s.Add(path, "-"+flag.Shorthand+"=--"+flag.Name)
			}
		})
	}
	for _, child := range command.Commands() {
		s.addCommand(child)
	}
}
