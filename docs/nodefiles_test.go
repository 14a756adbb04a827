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

// forShippedFiles visits all that is shipped, so that a new template, page or message needs no entry in a test.
func forShippedFiles(t *testing.T, visit func(path, text string)) {
	notShipped := []string{".git", "bin", "dist", "node_modules", "test", "testdata", "venv"}
	err := fs.WalkDir(os.DirFS(".."), ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(notShipped, entry.Name()):
			return fs.SkipDir
		case entry.Type().IsRegular() && !strings.HasSuffix(path, "_test.go"):
			visit(path, contentOf(t, filepath.Join("..", path)))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestEveryNodeListenerKeepsOldConnections(t *testing.T) {
	count := 0
	forShippedFiles(t, func(path, text string) {
		for _, listener := range listenersIn(text) {
			if count++; !strings.Contains(listener, connectionAge) {
				t.Errorf("%s: this listener lacks %q:\n%s", path, connectionAge, listener)
			}
		}
	})
	if count < 18 {
		t.Errorf("the search has found only %d listeners", count)
	}
}

// A node sends a subscription to its peers before it prepares for their answers. With several threads it can miss
// an answer, and then waits for 5 s.
func TestEveryNodeWithPeersSetsItsThreads(t *testing.T) {
	count := 0
	forShippedFiles(t, func(path, text string) {
		if !strings.Contains(text, "\n    peers:") {
			return
		}
		if count++; !strings.Contains(text, "\nruntime: {n_cores: ") {
			t.Errorf("%s: a node with peers lacks runtime.n_cores", path)
		}
	})
	if count < 5 {
		t.Errorf("the search has found only %d nodes with peers", count)
	}
}
