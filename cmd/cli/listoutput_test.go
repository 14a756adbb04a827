package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func printed(t rapid.TB, f format, sortBy string, list listing) string {
	return printedWith(t, f, ListOptions{SortBy: sortBy}, list)
}

func printedWith(t rapid.TB, f format, options ListOptions, list listing) string {
	var out strings.Builder
	command := &cobra.Command{}
	command.SetOut(&out)
	if err := (&Printer{Format: f}).List(command, list, options); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func documents(depth int) *rapid.Generator[any] {
	hard := []string{"", "*", "no", "null", "~", "1e3", "0x1f", "1_000", "2026-01-02", "1-2-3-4-5", "12:30", "a: b", "a #b", "- a", "/a", "a/b", "a\nb", " a", "'", "<<", "\u2028"}
	kinds := []*rapid.Generator[any]{
		rapid.SampledFrom(hard).AsAny(), rapid.String().AsAny(), rapid.StringMatching(`[0-9a-fA-F_./-]{1,12}`).AsAny(),
		rapid.Int().AsAny(), rapid.Bool().AsAny(), rapid.Float32Range(0, 1e5).AsAny(), rapid.Just[any](nil),
	}
	if depth > 0 {
		kinds = append(kinds, rapid.SliceOfN(documents(depth-1), 0, 3).AsAny(), rapid.MapOfN(rapid.StringMatching(`[a-z][a-z_]{0,5}`), documents(depth-1), 0, 3).AsAny())
	}
	return rapid.OneOf(kinds...)
}

// A list that is encoded row by row is the document that the libraries make of the whole.
func TestRowsMakeTheDocumentOfTheWholeList(t *testing.T) {
	outer := t
	rapid.Check(t, func(t *rapid.T) {
		entries, list := rapid.SliceOfN(documents(3), 0, 4).Draw(t, "entries"), listing{documentKey: "rows"}
		for _, entry := range entries {
			list.add(entry, "x")
		}
		var asJSON bytes.Buffer
		whole := map[string]any{"rows": entries}
		must.Succeed(outer, encode(&asJSON, formatJSON, whole))
		if got := printed(t, formatJSON, "", list); got != asJSON.String() {
			t.Fatalf("got\n%s\nwant\n%s", got, &asJSON)
		}
		var got, want any
		text := printed(t, formatYAML, "", list)
		must.Succeed(outer, yaml.Unmarshal([]byte(text), &got))
		var again bytes.Buffer
		must.Succeed(outer, encode(&again, formatJSON, got))
		must.Succeed(outer, json.Unmarshal(again.Bytes(), &got))
		must.Succeed(outer, json.Unmarshal(asJSON.Bytes(), &want))
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("the YAML\n%s\nis not the JSON\n%s", text, &asJSON)
		}
	})
}

func TestALongListKeepsItsRowsAndTheirOrder(t *testing.T) {
	const count = 20_000 // many blocks
	list := listing{documentKey: "rows", columns: "NAME NOTE", heading: "rows"}
	for i := range count {
		list.add(map[string]any{"name": fmt.Sprint("row-", i)}, fmt.Sprint("row-", i), strings.Repeat("é", i%70))
	}
	for _, f := range []format{formatTable, formatWide, formatJSON, formatYAML, formatName} {
		for sortBy, index := range map[string]func(int) int{"": func(i int) int { return i }, "-name": func(i int) int { return count - 1 - i }} {
			found := regexp.MustCompile(`row-\d+`).FindAllString(printed(t, f, sortBy, list), -1)
			if len(found) != count {
				t.Fatalf("-o %s --sort %q has %d rows", f, sortBy, len(found))
			}
			for i, name := range found {
				if name != fmt.Sprint("row-", index(i)) {
					t.Fatalf("-o %s --sort %q: row %d is %s", f, sortBy, i, name)
				}
			}
		}
	}
}

// breakingStub sends many routes, and then fails as a replica that dies.
type breakingStub struct{ stub }

func (*breakingStub) ListRoutes(_ *controlplanepb.RouteListRequest, stream controlplanepb.ControlPlaneService_ListRoutesServer) error {
	for range 5000 {
		if err := stream.Send(&controlplanepb.RouteEntry{SourceNodeId: "lost/node", Status: controlplanepb.RouteStatus_ROUTE_STATUS_APPLIED}); err != nil {
			return err
		}
	}
	return status.Error(codes.Unavailable, io.ErrUnexpectedEOF.Error())
}

func TestAListThatBreaksOffPrintsNothingOfIt(t *testing.T) {
	isolate(t)
	broken, whole := serve(t, &breakingStub{}), serve(t, &stub{})
	for _, f := range formats() {
		if got := runLine(t, broken, "route list -o "+f, exit.Failed).stdout; got != "" {
			t.Errorf("-o %s prints %.80q", f, got)
		}
		if got, want := runLine(t, broken+","+whole, "route list -o "+f, exit.Done).stdout, runLine(t, whole, "route list -o "+f, exit.Done).stdout; got != want {
			t.Errorf("-o %s prints %.200q after a failover, want %.200q", f, got, want)
		}
	}
}
