package logging

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestJournalGetsThePriorityOfEachLine(t *testing.T) {
	for asJSON, want := range map[bool]string{false: "<7> <6> <4> <3> <3> <3> <3> <3> <4> <6> <3>", true: "<7> <6> <4> <3> <4> <6> <3>"} {
		var out bytes.Buffer
		w := NewWriter(&out)
		w.isJournal = true
		logger := New(w, hclog.Debug, asJSON).Logger()
		logger.Debug("a")
		logger.Info("b", "quoted", "[ERROR]")
		logger.Warn("c")
		logger.Error("d", "lines", "<6>one\ntwo")
		fmt.Fprintln(w, "a library's line")
		fmt.Fprintln(w.At(hclog.Info), "control plane started")
		fmt.Fprintln(w, "Error: the last words")
		if err := w.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := regexp.MustCompile(`(?m)^<\d>`).FindAllString(out.String(), -1); strings.Join(got, " ") != want {
			t.Errorf("want %s in:\n%s", want, &out)
		}
	}
}
