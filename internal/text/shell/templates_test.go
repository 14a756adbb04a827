package shell_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

var (
	// substitution matches a value in a Go template, and in a template string or a sum of JavaScript.
	substitution = regexp.MustCompile(`\{\{.*?\}\}|\$\{[^}]*\}|" \+ `)
	variable     = regexp.MustCompile(`\$?\.[A-Z][\w.]*|\$[a-z][\w.]*|\binclude\b`)
	// commandInTemplate is narrower than commandWithValue, since YAML has options that no shell reads.
	commandInTemplate = regexp.MustCompile(`(?:^|[\s"“` + "`" + `])(?:` + programs + `) [-a-z]` + arguments + hole)
)

// kubernetesNames are the values that a chart may put into a command. Kubernetes or Helm has accepted each as a name by
// then, so it has only letters, digits, dots and inner dashes.
var kubernetesNames = []string{".Release.Namespace", "$.Release.Namespace", ".Release.Name", "$.Release.Name", "$name", "$survivor.name"}

// Charts, alerts, generated files and the console cannot call Command, so their commands take no text of a user.
func TestTemplatesAndScriptsPutNoTextIntoCommands(t *testing.T) {
	paths := slices.Concat(
		productFiles(t, "deploy", regexp.MustCompile(`/templates/|/monitoring/`)),
		productFiles(t, "cmd", regexp.MustCompile(`/templates/`)),
		productFiles(t, "northbound/console", regexp.MustCompile(`\.(js|html)$`)))
	withNames := 0
	for _, path := range paths {
		for number, line := range strings.Split(string(must.Value(os.ReadFile(path))), "\n") {
			withHoles := substitution.ReplaceAllString(line, hole)
			if _, call, isFormat := strings.Cut(line, "printf "); isFormat {
				withHoles = formatVerb.ReplaceAllString(call, hole)
			}
			if !commandInTemplate.MatchString(withHoles) {
				continue
			}
			withNames++
			others := slices.DeleteFunc(variable.FindAllString(line, -1), func(name string) bool {
				return slices.Contains(kubernetesNames, name)
			})
			if len(others) > 0 || !strings.Contains(path, "deploy/helm/") {
				t.Errorf("%s:%d: a command takes a value that nothing quotes: %s", path, number+1, line)
			}
		}
	}
	if withNames == 0 {
		t.Error("the commands of the charts' notes were not found")
	}
}
