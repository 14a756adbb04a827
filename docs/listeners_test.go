package docs_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Without this setting a node cuts each connection that it has accepted after two hours.
const connectionAge = "max_connection_age: 100y"

var (
	// listenerStart matches an entry of a node's "servers". The endpoint of a client is a URL, or is empty,
	// and that of Envoy is a mapping.
	listenerStart = regexp.MustCompile(`^\s*(#\s*)?- \{?endpoint: |servers: \[\{`)
	otherStart    = regexp.MustCompile(`endpoint: (""|[^,]*https?://|\{address)`)
	ofReplica     = regexp.MustCompile(`(?m)^(northbound|southbound):.*\n( .*\n)*`)
	// Advice often gives a listener's keepalive alone. Only that of a listener has the key "time".
	listenerKeepalive = regexp.MustCompile(`keepalive: \{[^}]*\btime: \d`)
)

// listenersIn returns the text of each node listener in a file, which may be a template, a page or source code.
func listenersIn(text string) (listeners []string) {
	indent := func(line string) int { return len(line) - len(strings.TrimLeft(line, " #")) }
	lines := strings.Split(ofReplica.ReplaceAllString(text, ""), "\n")
	for at := 0; at < len(lines); at++ {
		first := at
		switch {
		case listenerStart.MatchString(lines[at]) && !otherStart.MatchString(lines[at]):
			for at+1 < len(lines) && indent(lines[at+1]) > indent(lines[first]) {
				at++
			}
		case !listenerKeepalive.MatchString(lines[at]):
			continue
		}
		listeners = append(listeners, strings.Join(lines[first:at+1], "\n"))
	}
	return listeners
}

// The test searches all that is shipped, so that a new template, page or message needs no entry here.
func TestEveryNodeListenerKeepsOldConnections(t *testing.T) {
	notShipped := []string{".git", "bin", "dist", "node_modules", "test", "testdata", "venv"}
	count := 0
	err := fs.WalkDir(os.DirFS(".."), ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(notShipped, entry.Name()):
			return fs.SkipDir
		case !entry.Type().IsRegular(), strings.HasSuffix(path, "_test.go"):
			return nil
		}
		for _, listener := range listenersIn(contentOf(t, filepath.Join("..", path))) {
			if count++; !strings.Contains(listener, connectionAge) {
				t.Errorf("%s: this listener lacks %q:\n%s", path, connectionAge, listener)
			}
		}
		return nil
	})
	if err != nil || count < 18 {
		t.Errorf("the search has found only %d listeners: %v", count, err)
	}
}
