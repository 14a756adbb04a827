package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func testImport() *slimcppb.ImportDatabase {
	old := bytes.Repeat([]byte("o"), MinSecretBytes)
	return &slimcppb.ImportDatabase{
		Sha256: strings.Repeat("ab", 32), Groups: []string{"r", "q", "p"},
		Segments: []*slimcppb.ImportedSegment{{Name: DefaultSegment, Ends: []uint32{0, 1, 1, 2, 1, 0}}, {Name: "empty"}},
		Secrets:  []*slimcppb.GroupSecret{{Group: "a", Secret: old}, {Group: "p", Secret: old}},
	}
}

func importCommand(database *slimcppb.ImportDatabase) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_ImportDatabase{ImportDatabase: database}}
}

func TestImportKeepsWhatOperatorsSet(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.goldenMembership()
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_AddEdge{AddEdge: &slimcppb.AddEdge{Segment: DefaultSegment, GroupA: "x", GroupB: "y"}}})
	h.must(importCommand(testImport()))
	h.check()
	equal(t, "segments", fmt.Sprint(h.view().Segments()), "[{default [p q r x y] [[p q] [q r] [x y]]} {empty [] []}]")
	for group, want := range map[string]string{"a": "a", "p": "o"} {
		secret, _ := h.view().Secret(group)
		equal(t, "secret of "+group, string(secret.Value), strings.Repeat(want, MinSecretBytes))
	}
}

func TestImportLinksPresentGroupsUpToTheLimit(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.must(configCommand(&slimcppb.FleetConfig{Limits: &slimcppb.Limits{Links: 1}}, "cp-1"))
	for _, group := range testImport().GetGroups() {
		h.register(group, "n")
	}
	h.must(importCommand(testImport()))
	equal(t, "links", len(slices.Collect(h.view().Links())), 1)
}

func TestImportIsAllOrNothing(t *testing.T) {
	type database = slimcppb.ImportDatabase
	for name, test := range map[string]struct {
		prepare func(*history, *database)
		want    error
	}{
		"no hash":         {func(_ *history, d *database) { d.Sha256 = "" }, ErrInvalid},
		"wildcard":        {func(_ *history, d *database) { d.Groups[2] = "*" }, ErrInvalid},
		"link to itself":  {func(_ *history, d *database) { d.Groups[2] = "q" }, ErrInvalid},
		"half a link":     {func(_ *history, d *database) { d.Segments[1].Ends = []uint32{0} }, ErrInvalid},
		"unknown group":   {func(_ *history, d *database) { d.Segments[1].Ends = []uint32{0, 3} }, ErrInvalid},
		"no name":         {func(_ *history, d *database) { d.Segments[1].Name = "" }, ErrInvalid},
		"a segment twice": {func(_ *history, d *database) { d.Segments[1].Name = DefaultSegment }, ErrInvalid},
		"short secret":    {func(_ *history, d *database) { d.Secrets[1].Secret = []byte("x") }, ErrInvalid},
		"config mode":     {func(h *history, _ *database) { h.must(mesh()) }, ErrConfigManaged},
		"older schema":    {func(h *history, _ *database) { *h = *newHistoryOf(t, importSchema-1) }, ErrInactiveSchema},
		"second import":   {func(h *history, d *database) { h.must(importCommand(&database{Sha256: d.Sha256})) }, ErrStale},
	} {
		h, d := newHistoryOf(t, SchemaVersion), testImport()
		test.prepare(h, d)
		before := h.store.Capture().ContentHash()
		if err := h.apply(importCommand(d))[0].Err; !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
		if h.store.Capture().ContentHash() != before {
			t.Errorf("%s: the state has changed", name)
		}
	}
}

func TestImportIsRememberedAfterARestore(t *testing.T) {
	fresh, imported := newHistoryOf(t, SchemaVersion), newHistoryOf(t, SchemaVersion)
	imported.must(importCommand(testImport()))
	for into, from := range map[*history]*history{fresh: imported, imported: fresh} {
		view, err := into.restoredFrom(snapshotBytes(t, from.store), nil)
		if err != nil {
			t.Fatal(err)
		}
		equal(t, "imported database", view.ImportedDatabase(), testImport().GetSha256())
	}
}
