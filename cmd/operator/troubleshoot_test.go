package operator

import (
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/diagnose"
	"github.com/slim-cp/slim-cp/internal/troubleshooting"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestEveryFindingNamesACommandThatPrintsItsHelp(t *testing.T) {
	isolate(t) // The working directory has no manual.
	for number := range slimcppb.Reason_name {
		finding := (&diagnose.Finding{Reason: slimcppb.Reason(number)}).Proto()
		if finding.GetReason() == slimcppb.Reason_REASON_UNSPECIFIED {
			continue
		}
		lines := findingStyle{}.lines([]*slimcppb.Finding{finding})
		line, ok := strings.CutPrefix(lines[len(lines)-1], "  see: slim-cp ")
		if !ok {
			t.Fatalf("%v is printed as %q", finding.GetReason(), lines)
		}
		section, _ := troubleshooting.Find(finding.GetHelp())
		if got := run(t, Options{}, strings.Fields(line)...); got.code != ExitDone || !strings.HasPrefix(got.stdout, section.Title+"\n\n") {
			t.Errorf("%s prints %s%s", line, got.stdout, got.stderr)
		}
	}
}

func TestHelpOfANewerReplicaStaysAPlaceInTheManual(t *testing.T) {
	const help = "newer.md#a-new-fault"
	if lines := (findingStyle{}).lines([]*slimcppb.Finding{{Help: help}}); !slices.Contains(lines, "  see: "+help) {
		t.Errorf("the finding is printed as %q", lines)
	}
}

func TestTroubleshootListsItsSectionsAndSuggestsOne(t *testing.T) {
	isolate(t)
	wantParts(t, run(t, Options{}, "troubleshoot").stdout, "Nodes and messages:\n  messages-do-not-arrive\n", "\n  backups-fail\n")
	wantParts(t, run(t, Options{}, "troubleshoot", "docs/troubleshooting.md#a-hub-is-down", "-o", "json").stdout, `"name": "a-hub-is-down"`, "GROUP_DISCONNECTED")
	got := run(t, Options{}, "troubleshoot", "hub-is-down")
	if checkErrorLine(t, got.stderr, "did you mean a-hub-is-down?"); got.code != ExitFailed {
		t.Errorf("exit code %d", got.code)
	}
}

func TestSectionIsLaidOutForATerminal(t *testing.T) {
	type element = troubleshooting.Element
	tagged := func(tag string, children ...element) element { return element{Tag: tag, Children: children} }
	words := func(tag, text string) element { return tagged(tag, element{Text: text}) }
	toSection, toFile := words("a", "here"), words("a", "there")
	toSection.Section, toFile.File = "next", "docs/join.md"
	got := sectionText(troubleshooting.Section{Title: "Title", Content: []element{
		tagged("p", words("code", "run"), element{Text: " "}, toSection),
		{Tag: "pre", Text: "one\ntwo"},
		tagged("ol", tagged("li", words("p", strings.Repeat("word ", 20)+"end")), tagged("li", tagged("p", toFile))),
		tagged("table", tagged("tr", words("th", "If"), words("th", "Then")), tagged("tr", words("td", "it fails"), tagged("td", toSection))),
	}}, false)
	want := "Title\n\n`run` here[1]\n\n    one\n    two\n\n1." + strings.Repeat(" word", 19) + "\n   word end\n2. there[2]\n\n" +
		"If: it fails\n  Then: here[1]\n\n[1] slim-cp troubleshoot next\n[2] docs/join.md\n"
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
