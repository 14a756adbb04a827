package clusterfiles

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/server/preflight"
)

// perReplicaKeys are the settings that differ from replica to replica, or follow from the list of replicas.
var perReplicaKeys = []string{"cluster.name", "cluster.advertise", "cluster.bootstrap_expect"}

// inlinePEM matches the end of the path of a setting that may contain PEM text. Such a setting is
// validated at the enclosing map, since a certificate is validated together with its private key.
var inlinePEM = regexp.MustCompile(`\.(cert|key|data)$`)

// settingsError is a fault in the content of the shared settings.
type settingsError struct {
	path  string
	cause error
}

func (e *settingsError) Error() string { return e.path + ": " + e.cause.Error() }
func (e *settingsError) Unwrap() error { return e.cause }

// openSettings reads the shared settings, and returns nil if there are none.
func (d *directory) openSettings(ctx context.Context) (*yaml.Node, error) {
	path := d.path(SettingsFile)
	if misnamed := strings.TrimSuffix(SettingsFile, ".yaml") + ".yml"; d.has(misnamed) {
		d.warnf("%s is not read: its settings belong into %s", d.path(misnamed), SettingsFile)
	}
	if !d.has(SettingsFile) {
		if d.inventory.HasSharedSettings {
			return nil, fmt.Errorf("%s is missing, and the replicas would lose its settings: put it back, or make an empty one", path)
		}
		return nil, d.addSource(SettingsFile)
	}
	content, err := input.ReadFound(ctx, path, input.Configuration)
	if err != nil {
		return nil, err
	}
	shared, err := parseTree(content)
	if err != nil {
		return nil, &settingsError{path, err}
	}
	if shared != nil && shared.Kind != yaml.MappingNode {
		return nil, &settingsError{path, errors.New("accepted is a map of settings, as in a replica's file")}
	}
	for _, key := range perReplicaKeys {
		if lookUp(shared, strings.Split(key, ".")...) != nil {
			return nil, &settingsError{path, fmt.Errorf("%s follows from the list of replicas: take it out", key)}
		}
	}
	if shared == nil || len(shared.Content) == 0 {
		return nil, nil
	}
	for i := 0; i < len(shared.Content); i += 2 {
		switch key := shared.Content[i]; {
		case strings.Contains(key.Value, "."):
			return nil, &settingsError{path, fmt.Errorf("line %d: write %.80q as a key below a key, such as northbound: {roles: …}",
				key.Line, key.Value)}
		case isListenerSection(key.Value) && len(listItems(shared.Content[i+1])) > maxListeners:
			return nil, &settingsError{path, fmt.Errorf("line %d: %s: accepted are at most %d listeners", key.Line, key.Value, maxListeners)}
		}
	}
	return shared, nil
}

// parseTree parses a YAML file and expands its aliases. It returns nil for an empty file. References
// such as ${env:NAME} stay unresolved, since only the replicas' machines can resolve them.
func parseTree(content []byte) (*yaml.Node, error) {
	return input.Resolver{}.Expand(content, input.Configuration)
}

// replicaFile is the slim-cp.yaml that a replica should have.
type replicaFile struct {
	file
	// templateOnly is the parsed template. settings also has the shared settings and the roles merged in.
	templateOnly, settings *yaml.Node
}

func (d *directory) replicaFile(replica Replica, from sources) (wanted replicaFile, err error) {
	var keyNames []string
	for _, key := range from.encryptionKeys {
		keyNames = append(keyNames, key.name)
	}
	port := from.port("cluster")
	wanted.name = replica.Folder() + "/" + replicaFileName
	wanted.content, err = render(replicaFileName, map[string]any{
		"Name": replica.Name, "Host": replica.Host, "Keys": keyNames,
		"Advertise": net.JoinHostPort(replica.Host, port), "Join": withPort(d.inventory.hosts(), port),
		"SiteAddress": d.siteAddress(replica, from), "KeysAt": d.inventory.keysDir(), "SharesKey": d.inventory.Kubernetes != nil,
		"HasLocalSocket": d.inventory.Kubernetes == nil && from.port("northbound") == defaultPorts["northbound"],
	})
	if err != nil {
		return wanted, err
	}
	if wanted.templateOnly, err = parseTree(wanted.content); err != nil {
		return wanted, err
	}
	wanted.settings = merge(nil, wanted.templateOnly)
	if from.shared == nil && d.inventory.Roles == nil {
		return wanted, nil
	}
	if from.shared != nil {
		merge(wanted.settings, from.shared)
	}
	d.inventory.addRoles(wanted.settings)

	var text bytes.Buffer
	fmt.Fprintf(&text, "# The replica %s. This folder belongs at %s on %s.\n", replica.Name, installDir, replica.Host)
	fmt.Fprintf(&text, "# \"slim-cp config generate\" writes this file. Put your own settings into %s.\n", SettingsFile)
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := cmp.Or(encoder.Encode(wanted.settings), encoder.Close()); err != nil {
		return wanted, fmt.Errorf("%s: %w", d.path(SettingsFile), err)
	}
	wanted.content = text.Bytes()
	return wanted, nil
}

// siteAddress returns the address that a replica advertises to sites. It is empty behind a load
// balancer or a Service, which sites must not bypass.
func (d *directory) siteAddress(replica Replica, from sources) string {
	if len(d.inventory.Addresses) > 0 || d.inventory.Kubernetes != nil {
		return ""
	}
	return net.JoinHostPort(replica.Host, from.port("southbound"))
}

// settingsProblems returns the errors and warnings that a replica would report for its generated file,
// attributed to the shared settings.
func (d *directory) settingsProblems(wanted replicaFile, from sources) []input.Problem {
	text := string(wanted.content)
	for _, key := range from.encryptionKeys {
		text = strings.ReplaceAll(text, "${file:"+d.inventory.keysDir()+"/"+key.name+"}", strings.TrimSpace(string(key.content)))
	}
	// Only a replica's machine can resolve the remaining references. They are parsed as plain text
	// here, and problems with their keys are dropped.
	unresolved, malformed := findReferences(text)
	settings, err := config.Parse("", []byte(strings.ReplaceAll(text, "${", "$${")))
	problems, _ := errors.AsType[config.Errors](err) // Parse returns no other type of error.
	if settings != nil {
		problems = slices.Concat(settings.Unserved(), preflight.Check("", settings))
		values := flatten(wanted.settings)
		beginsWithReference := func(value string) bool { return strings.HasPrefix(value, "${") }
		for _, warning := range settings.WarningProblems() {
			// Here a value that begins with a reference looks like a path that begins with $NAME.
			if !slices.ContainsFunc(values[warning.Key], beginsWithReference) || warning.IsUnknownKey {
				warning.Warning = true
				problems = append(problems, warning)
			}
		}
	}
	problems = slices.DeleteFunc(problems, func(problem input.Problem) bool {
		return unresolved[problem.Key] && !problem.IsUnknownKey && !problem.Warning
	})
	problems = slices.Concat(problems, malformed, d.clusterWideProblems(wanted.settings))
	for i := range problems {
		problems[i].File, problems[i].Line = d.path(SettingsFile), 0
	}
	return problems
}

// clusterWideProblems finds settings that are valid for one replica, but break a cluster if all
// replicas have them.
func (d *directory) clusterWideProblems(settings *yaml.Node) (problems []input.Problem) {
	for _, section := range []string{"northbound", "southbound", "cluster"} {
		listeners := listItems(lookUp(settings, section))
		if len(listeners) == 0 {
			problems = append(problems, input.Problem{Key: section, Text: "the generated files need this section: do not delete it"})
			continue
		}
		host, _, _ := net.SplitHostPort(textAt(listeners[0], "endpoint"))
		if address := net.ParseIP(host); address != nil && !address.IsUnspecified() && len(d.inventory.Replicas) > 1 {
			problems = append(problems, input.Problem{Key: section + ".endpoint", Warning: true, Text: fmt.Sprintf(
				"every replica would listen on %s alone, and not at the address of its own host: write 0.0.0.0", host)})
		}
	}
	if lookUp(settings, "encryption", "keys") == nil {
		problems = append(problems, input.Problem{
			Key: "encryption", Warning: true, Text: "without their keys, replicas cannot open secrets that are already encrypted",
		})
	}
	return problems
}

// findReferences returns the keys whose values depend on a reference such as ${env:NAME}, and a problem
// for each malformed reference.
func findReferences(text string) (keys map[string]bool, malformed []input.Problem) {
	tree, err := parseTree([]byte(text))
	if err != nil {
		return nil, nil // The caller parses the text too, and reports the error.
	}
	keys = map[string]bool{}
	wellFormed := false
	elsewhere := func(string) (string, error) {
		wellFormed = true
		return "", errors.ErrUnsupported
	}
	fail := func(_ int, key, text string) {
		if !wellFormed {
			malformed = append(malformed, input.Problem{Key: key, Text: text})
		}
		wellFormed = false
		keys[key] = true
		for inlinePEM.MatchString(key) {
			key = inlinePEM.ReplaceAllString(key, "")
			keys[key] = true
		}
	}
	sources := map[string]input.Source{"env": elsewhere, "file": elsewhere}
	input.Resolver{Sources: sources, Fail: fail, FailToRead: fail, Warn: func(int, string, string) {}}.Resolve(tree)
	return keys, malformed
}

// checkSettings refuses shared settings with which a replica would not start.
func (d *directory) checkSettings(wanted replicaFile, from sources) error {
	if from.shared == nil {
		return nil
	}
	problems := config.Errors(d.settingsProblems(wanted, from))
	if len(problems.Lines()) > 0 {
		return problems
	}
	d.warnings = append(d.warnings, problems.Warnings()...)
	d.warnOfNulls(wanted.templateOnly, from.shared, "")
	return nil
}

// warnOfNulls warns of each generated key that a patch sets to null. Helm would remove such a key, but
// merge keeps it.
func (d *directory) warnOfNulls(generated, patch *yaml.Node, path string) {
	switch {
	case generated == nil:
	case isEmpty(patch):
		// Do not warn of an empty section, whose keys were probably commented out.
		if patch.Value != "" || generated.Kind == yaml.ScalarNode {
			d.warnOfKey(path, "null or an empty value changes nothing: write {%s: delete} to take the generated key out", patchKey)
		}
	case patch.Kind == yaml.MappingNode && !changesType(generated, patch):
		for pair := range slices.Chunk(patch.Content, 2) {
			d.warnOfNulls(lookUp(generated, pair[0].Value), pair[1], input.KeyPath(path, pair[0].Value))
		}
	case patch.Kind == yaml.SequenceNode && isListenerSection(path):
		for _, item := range patch.Content {
			if changesListener(generated, item) {
				d.warnOfNulls(generated, item, path)
			}
		}
	}
}

// warnOfKey adds a warning about a key of the shared settings. Only "config generate" shows it; it is
// not an input.Problem, which would fail "config check --strict".
func (d *directory) warnOfKey(key, format string, args ...any) {
	d.warnf("%s: %s: %s", d.path(SettingsFile), key, fmt.Sprintf(format, args...))
}
