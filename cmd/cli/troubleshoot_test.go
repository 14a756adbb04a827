package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	"github.com/slim-cp/slim-cp/northbound/troubleshooting"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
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
		if got := run(t, Options{}, strings.Fields(line)...); got.Code != exit.Done || !strings.HasPrefix(got.Stdout, section.Title+"\n\n") {
			t.Errorf("%s prints %s%s", line, got.Stdout, got.Stderr)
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
	clitest.WantParts(t, run(t, Options{}, "troubleshoot").Stdout, "Nodes and messages:\n  one-agent-does-not-reach-another-agent\n  messages-do-not-arrive\n", "\n  backups-fail\n")
	clitest.WantParts(t, run(t, Options{}, "troubleshoot", "docs/troubleshooting.md#a-hub-is-down", "-o", "json").Stdout, `"name": "a-hub-is-down"`, "GROUP_DISCONNECTED")
	got := run(t, Options{}, "troubleshoot", "hub-is-down")
	if checkErrorLine(t, got.Stderr, "did you mean a-hub-is-down?"); got.Code != exit.Failed {
		t.Errorf("exit code %d", got.Code)
	}
}

func TestTroubleshootTakesEveryReason(t *testing.T) {
	isolate(t)
	for number, name := range slimcppb.Reason_name {
		if number == 0 {
			continue
		}
		_, anchor := diagnose.ImpactAndHelpSection(slimcppb.Reason(number))
		section, _ := troubleshooting.Find(anchor)
		code := strings.TrimPrefix(name, "REASON_")
		for _, query := range []string{name, code, strings.ToLower(code)} {
			got := run(t, Options{}, "troubleshoot", query)
			if !strings.HasPrefix(got.Stdout, code+": ") || !strings.Contains(got.Stdout, "\n\n"+section.Title+"\n\n") {
				t.Errorf("%s prints %.100q%s", query, got.Stdout, got.Stderr)
			}
		}
	}
}

func TestTroubleshootTakesEveryAlertAndItsRunbook(t *testing.T) {
	rules, err := os.ReadFile("../../deploy/monitoring/alerts.yml")
	alerts := regexp.MustCompile(`(?s)- alert: (\w+).*?runbook_url: (\S+#(\S+))`).FindAllStringSubmatch(string(rules), -1)
	if err != nil || len(alerts) != strings.Count(string(rules), "- alert: ") {
		t.Fatalf("%d alerts were read: %v", len(alerts), err)
	}
	isolate(t)
	for _, alert := range alerts {
		section, _ := troubleshooting.Find(alert[3])
		for _, query := range alert[1:3] {
			if got := run(t, Options{}, "troubleshoot", query, "-o", "name"); got.Stdout != section.Name+"\n" {
				t.Errorf("%s leads to %q%s, want %s", query, got.Stdout, got.Stderr, section.Name)
			}
		}
	}
}

func TestTroubleshootTakesWords(t *testing.T) {
	isolate(t)
	for query, want := range map[string]string{
		"quorum":   "The quorum is lost\n\n",
		"HUB down": "  a-hub-is-down\n  a-hub-is-held-down\n",
		"swapping": "The leader changes often\n\n",
		"http://localhost/console/#/help?section=a-ca-is-wrong": "A CA is wrong\n\n",
		"https://example.org/troubleshooting/#a-link-fails":     "A link fails or is down\n\n",
	} {
		clitest.WantParts(t, run(t, Options{}, append([]string{"troubleshoot"}, strings.Fields(query)...)...).Stdout, want)
	}
	for query, want := range map[string]string{
		"LINK_UNSTABEL": "did you mean LINK_UNSTABLE?", "SlimCPHubDwon": "did you mean SlimCPHubDown?", "xyzzy": "not found",
		"no-such-section": "not found", "": "not found", "#": "not found",
	} {
		got := run(t, Options{}, "troubleshoot", query)
		if checkErrorLine(t, got.Stderr, want); got.Code != exit.Failed {
			t.Errorf("%q: exit code %d", query, got.Code)
		}
	}
}

// A command that a line break divides cannot be pasted.
func TestTroubleshootBreaksNoLineInsideCode(t *testing.T) {
	for _, section := range troubleshooting.Sections() {
		for line := range strings.Lines(sectionText(section, false)) {
			if strings.Count(line, "`")%2 != 0 {
				t.Errorf("%s: %s", section.Name, line)
			}
		}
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
