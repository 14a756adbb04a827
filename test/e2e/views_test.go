//go:build e2e

package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

type listRow = map[string]any

// The table, JSON, YAML and the console of one state agree, in every list.
func TestAllViewsTellOneTruth(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	dev, _ := d.Dev(t, "--groups 3")
	api := regexp.MustCompile(`http://[\d.:]+/console/`).FindString(dev.Text(process.Stdout)) + "api/"
	d.Run(t, `"$CP" node drain group-1/node-2; "$CP" node evict group-2/node-2; "$CP" dev kill group-3
		for _ in $(seq 120); do "$CP" group list | grep 'group-3.*DOWN' && break; sleep 0.25; done`)

	// Invitations, snapshots and contexts need more than a dev cluster; their rows are their documents.
	lists := []string{
		"node list", "group list", "link list --all", "segment list", "name list", "route list --all", "route list -n group-1/node-1",
		"connection list -n group-1/node-1", "eviction list", "audit list", "events --limit 20", "cluster status",
	}
	for _, noun := range regexp.MustCompile(`(?m)^#+ slim-cp (\w+) list$`).FindAllStringSubmatch(d.Run(t, `"$CP" manual`), -1) {
		if !slices.ContainsFunc(append(lists, "invitation", "snapshot", "context"), func(list string) bool { return strings.HasPrefix(list, noun[1]) }) {
			t.Errorf("this test lacks the list of each %s", noun[1])
		}
	}
	for _, list := range lists {
		untilAgreed(t, list, func() error { return compareFormats(t, d, list) })
	}
	for _, c := range []struct{ list, table, ownKey, consoleKey string }{
		{"node list", "nodes", "id", "node"}, {"group list", "groups", "domain_name", "group"},
		{"name list", "names", "name", "name"}, {"link list", "links?state=APPLIED", "link_id", "id"},
	} {
		untilAgreed(t, c.table, func() error {
			own, shown := statesIn(rowsOf(t, d.Run(t, `"$CP" `+c.list+" -o json")), c.ownKey), statesIn(rowsOf(t, d.Run(t, "curl -fs "+api+c.table)), c.consoleKey)
			if len(own) == 0 || !reflect.DeepEqual(own, shown) {
				return fmt.Errorf("JSON has %v, and the console %v", own, shown)
			}
			return nil
		})
	}
}

func TestTheProgramOfTheAPIPageRuns(t *testing.T) {
	t.Parallel()
	r := process.StartReplica(t, binaries, "topology: {registration_auth: {type: shared_secret}}")
	r.MustOperate(t, "group", "add", "paris", "u7Hq2Lw9Zc4Xr8Nb1Tk6Vy3Pm5Gd0Sf-")
	program := filepath.Join(t.TempDir(), "groups.go")
	must.Succeed(t, os.WriteFile(program, []byte(page.Section(t, "api.md", "A first program")[0].Text), 0o600))
	run := exec.CommandContext(t.Context(), "go", "run", program, r.Northbound) //nolint:gosec // It is the page's program.
	if said, err := run.CombinedOutput(); err != nil || string(said) != "paris NO_NODES\n" {
		t.Errorf("%v: %s", err, said)
	}
}

// untilAgreed repeats a comparison, since the state and the traffic may change between two commands.
func untilAgreed(t *testing.T, what string, compare func() error) {
	t.Helper()
	for deadline := time.Now().Add(15 * time.Second); ; {
		if err := compare(); err == nil {
			return
		} else if time.Now().After(deadline) {
			t.Errorf("%s: %v", what, err)
			return
		}
	}
}

// rowsOf returns the list of rows in a JSON document.
func rowsOf(t *testing.T, text string) (rows []listRow) {
	var document map[string]any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	must.Succeed(t, decoder.Decode(&document))
	for _, value := range document {
		items, _ := value.([]any)
		for _, item := range items {
			if row, ok := item.(listRow); ok {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

func statesIn(rows []listRow, key string) map[any]any {
	states := map[any]any{}
	for _, row := range rows {
		states[row[key]] = row["state"]
	}
	return states
}

// compareFormats checks that the YAML is the JSON, and that each word in the wide table is a fact of the JSON.
func compareFormats(t *testing.T, d *process.Desk, list string) error {
	parts := strings.Split(d.Run(t, fmt.Sprintf(`for f in json yaml wide; do "$CP" %s -o $f; echo =====; done`, list)), "=====\n")
	var fromYAML any
	must.Succeed(t, yaml.Unmarshal([]byte(parts[1]), &fromYAML))
	rows, same := rowsOf(t, parts[0]), rowsOf(t, string(must.Value(json.Marshal(fromYAML))))
	for _, row := range slices.Concat(rows, same) {
		delete(row, "last_contact_ms")
	}
	if len(rows) == 0 || !reflect.DeepEqual(rows, same) {
		return fmt.Errorf("the JSON\n%s\nis not the YAML\n%s", parts[0], parts[1])
	}
	// These words of a table say that there is no value, or stand between values.
	facts := strings.Fields("- of links since unknown nothing app done yes no sidecar")
	for _, row := range rows {
		facts = append(facts, factsOf("", row)...)
	}
	_, table, _ := strings.Cut(parts[2], "--\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, word := range wordsOf(table) {
		if _, err := time.ParseDuration(word); err != nil && !slices.Contains(facts, word) {
			return fmt.Errorf("the table has %q, and the JSON does not:\n%s%s", word, parts[2], parts[0])
		}
	}
	return nil
}

func wordsOf(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return strings.ContainsRune(" \n,;:()[]_↔\"\\", r) })
}

// factsOf returns the words of a JSON value, also in the forms that a table gives to times, rates and lengths.
func factsOf(key string, value any) (facts []string) {
	switch value := value.(type) {
	case listRow:
		for key, inner := range value {
			facts = append(facts, factsOf(key, inner)...)
		}
	case []any:
		facts = []string{strconv.Itoa(len(value))}
		for _, inner := range value {
			facts = append(facts, factsOf(key, inner)...)
		}
	case json.Number:
		whole, _ := value.Int64()
		rate, _ := value.Float64()
		if strings.HasSuffix(key, "nanos") {
			whole /= int64(time.Second)
		}
		facts = wordsOf(fmt.Sprintf("%s %.0f %.1f %s", value, rate, rate, time.Unix(whole, 0).UTC().Format(time.RFC3339)))
	default:
		facts = wordsOf(fmt.Sprint(value))
	}
	return facts
}
