package docs_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

var update = flag.Bool("update", false, "write the generated parts of the pages anew")

var (
	serviceBlock = regexp.MustCompile(`(?ms)((?:^//[^\n]*\n)*)^service (\w+) \{\n(.*?)^\}`)
	methodLine   = regexp.MustCompile(`(?m)((?:^  //[^\n]*\n)*)^  rpc (\w+)\((stream )?([\w.]+)\) returns \((stream )?([\w.]+)\);`)
	packageLine  = regexp.MustCompile(`(?m)^package ([\w.]+);`)
	reasonLine   = regexp.MustCompile(`(?m)^  REASON_(\w+) = [1-9]\d*;(?: // (.*))?$`)
)

// The API page has a row for each method of each public service, with the method's comment.
func TestGeneratedMethods(t *testing.T) {
	files, err := filepath.Glob("../proto/*/v1/*.proto")
	if err != nil {
		t.Fatal(err)
	}
	var part strings.Builder
	methods := 0
	for _, file := range files {
		if slices.Contains([]string{"replica.proto", "relay.proto", "roster.proto", "dataplane.proto"}, filepath.Base(file)) {
			continue
		}
		text := contentOf(t, file)
		for _, service := range serviceBlock.FindAllStringSubmatch(text, -1) {
			fmt.Fprintf(&part, "\n### %s.%s\n\n%s\n\n| Method | Request | Response | Purpose |\n|---|---|---|---|\n",
				packageLine.FindStringSubmatch(text)[1], service[2],
				strings.TrimSpace(fmt.Sprintf("%s The messages are in [%s](%s).", sentences(service[1]), filepath.Base(file), file)))
			found := methodLine.FindAllStringSubmatch(service[3], -1)
			if want := strings.Count(service[3], "  rpc "); len(found) != want {
				t.Errorf("%s: %d of %d methods were read", service[2], len(found), want)
			}
			for _, m := range found {
				purpose, ok := strings.CutPrefix(sentences(m[1]), m[2]+" ")
				if !ok {
					t.Fatalf("%s: the comment of %s does not begin with its name", file, m[2])
				}
				fmt.Fprintf(&part, "| `%s` | %s`%s` | %s`%s` | %s |\n", m[2], m[3], m[4], m[5], m[6], strings.ToUpper(purpose[:1])+purpose[1:])
				methods++
			}
		}
	}
	if methods < 50 {
		t.Errorf("%d methods were found", methods)
	}
	wantGenerated(t, "api.md", part.String())
}

func TestGeneratedReasons(t *testing.T) {
	var rows []string
	for _, m := range reasonLine.FindAllStringSubmatch(contentOf(t, "../proto/slimcp/v1/cluster.proto"), -1) {
		if m[2] == "" {
			t.Errorf("the reason %s has no comment", m[1])
		}
		worst, section := diagnose.ImpactAndHelpSection(slimcppb.Reason(slimcppb.Reason_value["REASON_"+m[1]]))
		impact := strings.ToLower(strings.TrimPrefix(worst.String(), "IMPACT_"))
		rows = append(rows, fmt.Sprintf("| [`%s`](#%s) | %s | %s |\n", m[1], section, m[2], impact))
	}
	if len(rows) < 30 {
		t.Errorf("%d reasons were found", len(rows))
	}
	slices.Sort(rows)
	wantGenerated(t, "troubleshooting.md", "\n| Reason | Meaning | Worst impact in `status` |\n|---|---|---|\n"+strings.Join(rows, ""))
}

// sentences joins the lines of a comment.
func sentences(comment string) string {
	return strings.Join(strings.Fields(strings.ReplaceAll(comment, "//", "")), " ")
}

func contentOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func wantGenerated(t *testing.T, page, part string) {
	t.Helper()
	text := contentOf(t, page)
	around := regexp.MustCompile(`(?s)^(.*<!-- "make docs" writes [^\n]*\n).*(<!-- End of the generated.*)$`).FindStringSubmatch(text)
	if around == nil {
		t.Fatalf("%s has no generated part", page)
	}
	want := around[1] + part + "\n" + around[2]
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if text != want {
		t.Errorf("%s differs from the .proto files: change those, then run \"make docs\"", page)
	}
}
