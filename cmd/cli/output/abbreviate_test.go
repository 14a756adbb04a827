package output

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/slim-cp/slim-cp/internal/text/shell"
	"github.com/slim-cp/slim-cp/test/rig/paste"
)

func TestBriefTexts(t *testing.T) {
	const id = "0198c0de-0000-7000-8000-000000000001"
	synctest.Test(t, func(t *testing.T) { // It is 2000-01-01T00:00:00Z.
		for text, want := range map[string]string{
			"1999-12-31T23:57:00Z":                              "3m ago",
			"  1999-12-31T23:58:01Z node a/1":                   "  119s ago node a/1",
			"last change: 1999-12-31T19:00:00Z":                 "last change: 5h ago",
			"is down since 1999-12-29T00:00:00Z (72h0m0s ago).": "is down for 3d.",
			"was seen 1990-01-01T00:00:00Z (87648h0m0s ago)":    "was seen 10y ago",
			"is due at 2000-01-01T00:00:30Z":                    "is due in 30s",
			"serves until 2000-01-01T01:00:00Z":                 "serves for 60m",
			"serves until 2000-01-01T02:59:59Z":                 "serves for 3h",
			"is due at 2000-01-07T23:59:58Z":                    "is due in 7d",
			"is valid until 2000-01-03T23:00:00Z":               "is valid for 2d",
			"is due at 2000-01-01T00:04:59Z":                    "is due in 5m",
			"is due at 2000-01-01T00:01:50Z":                    "is due in 110s",
			"served until 1999-12-31T23:58:00Z, and no longer":  "served until 2m ago, and no longer",
			"(org/NULL_COMPONENT/b/NULL_COMPONENT)":             "(org/NULL_COMPONENT/b)",
			"2000-01-01T00:00:01Z":                              "0s ago",
			"the clock says 2036-01-01T00:00:00Z":               "the clock says 2036-01-01T00:00:00Z",
			"at 2000-13-01T00:00:00Z":                           "at 2000-13-01T00:00:00Z",
			"over link " + id + " is APPLIED":                   "over link …00000001 is APPLIED",
			"org/ns/app/" + id + " and org/ns/b/NULL_COMPONENT": "org/ns/app/0198c0de… and org/ns/b",
			`run "slim-cp node forget berlin/` + id + `"`:       `run "slim-cp node forget berlin/` + id + `"`,
		} {
			if got := Abbreviate(text); got != want {
				t.Errorf("%q became %q, want %q", text, got, want)
			}
		}
	})
}

func TestBriefKeepsWhatOnlyContainsAnIDOrATime(t *testing.T) {
	const id = "0198c0de-0000-7000-8000-000000000001"
	for _, text := range []string{
		"Saved /var/backups/" + id, "Saved var/backups/daily/" + id + ".snapshot", "Name:  spiffe://example.org/user/" + id,
		"file: 2026-01-02T15:04:05Z.snapshot", "berlin/NULL_COMPONENT", "acme/pay/NULL_COMPONENTledger", "acme/pay/ledger/NULL_COMPONENT/x",
	} {
		if got := Abbreviate(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}

func TestWrappingKeepsCommandsAndLongWordsWhole(t *testing.T) {
	filler, long := strings.Repeat("word ", 17), strings.Repeat("x", 120)
	for text, want := range map[string]string{
		"  " + filler + `run "slim-cp node forget a/1", then wait`: "  " + filler + "run\n" + `    "slim-cp node forget a/1", then wait`,
		filler + "fifteen-letters b":                               filler + "fifteen-letters\n    b",
		"  " + long + " b":                                         "  " + long + "\n    b",
	} {
		if got := fitLines(text); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

func TestATerminalShowsACommandWholeAndOnOneLine(t *testing.T) {
	const uuid = "0198c0de-0000-7000-8000-000000000001"
	for _, id := range append(paste.Hostile(), "a/b/c/"+uuid, "a/b/c/NULL_COMPONENT", "a/link "+uuid, "a/since 2026-01-02T15:04:05Z",
		strings.Repeat("a long id ", 20), `a/"slim-cp node`) {
		command := `"` + shell.Command("slim-cp node undrain %s", id) + `"`
		shown := fitLines(Printable("node " + id + " is held down: mend the cause; " + command + " ends the hold of link " + uuid))
		if !strings.Contains(shown, command) || !strings.HasSuffix(shown, "…00000001") {
			t.Errorf("a sentence with %s is shown as\n%s", command, shown)
		}
	}
}

func TestWrappingOfACellBreaksAtEverySpace(t *testing.T) {
	for text, want := range map[string]string{
		`run "node forget a/1"`: `run "node|forget|a/1"`,
		"  sessions.hold 1h":    "  sessions.hold|1h",
	} {
		if got := strings.Join(Wrap(text, 9, ""), "|"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
