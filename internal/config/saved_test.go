package config_test

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

func inUTF16(text string) string {
	var wide []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	return string(wide)
}

func savedFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "x.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func withUsers(users string) string {
	return "northbound: {endpoint: '127.0.0.1:1', tls: {insecure: true}, auth: {type: basic, users: " + users + "}}\n"
}

func TestSavedFilesReadAsTheCleanOne(t *testing.T) {
	clean := "limits: {max_message_size: 32}\ntopology: {links: [{group: '2021', neighbors: ['true', münchen]}]}\n" + withUsers("{a: pass}")
	want, err := config.Parse("x.yaml", []byte(clean))
	if err != nil {
		t.Fatal(err)
	}
	password := func(text string) string {
		return strings.Replace(clean, "a: pass", "a: '${file:"+savedFile(t, text)+"}'", 1)
	}
	for name, text := range map[string]string{
		"a closing ---":           clean + "---\n",
		"an empty first document": "---\n# Source: chart\n---\n" + clean,
		"a directive":             "# Ours.\n%YAML 1.1\n---\n" + clean,
		"UTF-16":                  inUTF16("\ufeff" + clean),
		"CRLF":                    strings.ReplaceAll(clean, "\n", "\r\n"),
		"CR":                      strings.ReplaceAll(clean, "\n", "\r"),
		"two marks":               "\ufeff\ufeff" + clean,
		"a unit":                  strings.Replace(clean, "32", "32MiB", 1),
		"Kubernetes' unit":        strings.Replace(clean, "32", "32Mi", 1),
		"names without quotes":    strings.NewReplacer("'2021'", "2021", "'true'", "true").Replace(clean),
		"a password with a mark":  password("\ufeffpass\r\n"),
		"a password in UTF-16":    password(inUTF16("\ufeffpass\r\n")),
	} {
		if got, err := config.Parse("x.yaml", []byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestMessagesNameTheCause(t *testing.T) {
	const warning, refusal = true, false
	link := func(text string) string { return "topology: {links: [{" + text + "}]}" }
	joins := func(list string) string {
		return "cluster: {data_dir: d, endpoint: '127.0.0.1:1', insecure: true, bootstrap_expect: 3, join: " + list + "}"
	}
	large := savedFile(t, strings.Repeat("x", 8<<20))
	for _, test := range []struct {
		text, want string
		warning    bool
	}{
		{"sessions:\n\tfailover_grace: 2s", ":2: not YAML: found character that cannot start any token; usual causes nearby: a tab", refusal},
		{"sessions:\n  failover_grace: 2s\n\treplica_grace: 2s", ":2: not YAML: found a tab character", refusal},
		{link("group: *, neighbors: [b]"), "* or ${…} without quotes", refusal},
		{"%YAML 1.2\n---\nlimits: {}", "%YAML 1.2", refusal},
		{inUTF16("limits: {}"), ":1: not YAML: a zero byte, as in UTF-32 or in UTF-16 without a byte order mark", refusal},
		{withUsers("{a: '${file:" + savedFile(t, inUTF16("pass")) + "}'}"), "UTF-16 without a byte order mark", refusal},
		{"x:" + strings.Repeat("\r- 1", 1<<19), "more than 500000 lines and entries", refusal},
		{"\n# M\xfcnchen", ":2: not YAML: a byte that is not UTF-8", refusal},
		{"limits: {max_message_size: 64MB}", "accepted: a whole number of MiB", refusal},
		{withUsers(`{a: "$apr1$abcdefgh$0123456789abcdefghijkl"}`), "htpasswd -B", refusal},
		{withUsers(`{a: "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}`), "htpasswd -B", refusal},
		{withUsers(`{a: "a:$2y$05$` + strings.Repeat("x", 53) + `"}`), "htpasswd -B", refusal},
		{"x: " + strings.Repeat("{k: ", 9000) + strings.Repeat("}", 9000), "nested more than 200 levels", refusal},
		{"x: [" + strings.Repeat("1,", 1<<20) + "]", "more than 500000 lines and entries", refusal},
		{"x: [" + strings.Repeat("'${file:"+large+"}',", 20) + "]", "more than 64 MiB", refusal},
		{"x: &a " + strings.Repeat("x", 1<<20) + "\ny: [" + strings.Repeat("*a,", 100) + "]", "more than 64 MiB", refusal},
		{"```yaml\nlimits: {}\n```", "not YAML: found character that cannot start any token", refusal},
		{"northbound: [" + strings.Repeat("{},", 1001) + "]", "at most 1000 listeners", refusal},
		{withUsers("{\u200ba: pass}"), "a key has the invisible character U+200B", refusal},
		{"\ufefftopology: {}\r\n\ufeffnames: {rules: []}\r\n", "U+FEFF: it is a byte order mark", refusal},
		{"x: '${file:~/password}'", "only a shell expands ~", refusal},
		{link("group: a, neighbours: [b]"), "did you mean neighbors?", refusal},
		{"topology: {segments: [{name: s, links: [], neighbors: [b]}]}", "unknown key: accepted", refusal},
		{"topology: {registration_auth: {type: none, groups: {a: b}}}", "unknown key: accepted", refusal},

		{link("group: “*”, neighbors: [b]"), "curly quotes", warning},
		{withUsers("{a: “pass”}"), "users.a: curly quotes", warning},
		{"topology:\n  segments-template: |\n    - {name: s, links: [{group: a, neighbors: [“*”]}]}", "curly quotes", warning},
		{link("group: a, neighbors: ['customer-*']"), "no pattern", warning},
		{link("group: a, neighbors: ['b, c']"), "one name", warning},
		{link("group: 'a ', neighbors: [b]"), "one name", warning},
		{link("group: a\u00a0, neighbors: [b]"), "U+00A0", warning},
		{link("group: mu\u0308nchen, neighbors: [b]"), "accent", warning},
		{withUsers("{a: '${file:" + savedFile(t, "pass \n") + "}'}"), "begins or ends with white space", warning},
		{"database: {type: raft, path: ~/data}", "only a shell expands", warning},
		{"audit: {changes_file: $HOME/audit}", "only a shell expands", warning},
		{"topology: {description: ours}", "description: unknown key, ignored", warning},
		{"topology: {segments: [{name: s, owner: me, links: []}]}", "owner: unknown key, ignored", warning},
		{link("name: first, group: a, neighbors: [b]"), "name: ignored", warning},
		{"topology: {registration_auth: {type: none, comment: later}}", "comment: unknown key, ignored", warning},
		{"reconciler: {workers: 2147483647}", "1024 are used", warning},
		{joins("['127.0.0.1:1', '127.0.0.2:1']"), "at most 2 replicas", warning},
		{
			"topology: {registration_auth: {type: shared_secret, secrets: {a: '${file:" + savedFile(t, "\ufeff"+strings.Repeat("s", 32)) + "}'}}}",
			"byte order mark", warning,
		},
	} {
		_, problems := config.Inspect(t.Context(), savedFile(t, test.text))
		found, refused := false, false
		for _, problem := range problems {
			found = found || strings.Contains(problem.Error(), test.want)
			refused = refused || !problem.Warning
		}
		if !found || refused == test.warning {
			t.Errorf("%.100q: want %q, as a warning: %v: %.400s", test.text, test.want, test.warning, fmt.Sprint(problems))
		}
	}
	for _, text := range []string{joins("['127.0.0.2:1', '127.0.0.3:1']"), joins("['replicas.test:1']"), withUsers("{a: '$1$cheap'}")} {
		if _, problems := config.Inspect(t.Context(), savedFile(t, text)); len(problems) > 0 {
			t.Errorf("%s: %v", text, problems)
		}
	}
}

func TestNameBesideGroupIsALabel(t *testing.T) {
	got, err := config.Parse("x.yaml", []byte("topology: {links: [{group: a, name: first, neighbors: [b]}]}"))
	if err != nil || got.Topology.Segments[0].Links[0].Group != "a" {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestMessagesAboutAFileAreBounded(t *testing.T) {
	for _, neighbor := range []string{"{},", "a*,"} {
		text := "topology: {links: [{group: a, neighbors: [" + strings.Repeat(neighbor, 5000) + "]}]}"
		if _, problems := config.Inspect(t.Context(), savedFile(t, text)); len(problems) > 1100 {
			t.Errorf("%d problems", len(problems))
		}
	}
}

func TestUnknownKeysAreBounded(t *testing.T) {
	suite.Long(t)
	var text strings.Builder
	for i := range 50_001 {
		fmt.Fprintf(&text, "k%d: 1\n", i)
	}
	if _, err := config.Parse("x.yaml", []byte(text.String())); !strings.Contains(fmt.Sprint(err), "more than 50000 unknown keys") {
		t.Error(err)
	}
}

func TestCollectorAsTheExporterDocumentsIt(t *testing.T) {
	collector := func(keys string) config.OpenTelemetry {
		t.Helper()
		got, err := config.Parse("x.yaml", []byte("tracing: {opentelemetry: {enabled: true, "+keys+"}}"))
		if err != nil {
			t.Fatal(err)
		}
		return *got.Tracing.OpenTelemetry
	}
	if got := collector("grpc: {endpoint: 'https://collector.test'}"); got.Address != "collector.test:443" || got.Insecure {
		t.Errorf("%+v", got)
	}
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "https://other.test:1")
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE", "ca.pem")
	t.Setenv("OTEL_SERVICE_NAME", "ours")
	if got := collector(""); got.Address != "other.test:1" || got.Insecure || got.CA.File != "ca.pem" || got.ServiceName != "ours" {
		t.Errorf("%+v", got)
	}
	if got := collector("service_name: x, grpc: {endpoint: 'http://[::1]'}"); got.Address != "[::1]:80" || got.CA.File != "" || got.ServiceName != "x" {
		t.Errorf("%+v", got)
	}
}
