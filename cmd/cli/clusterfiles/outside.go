package clusterfiles

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// readFileKey matches the settings whose value may be the path of a file that a replica reads.
var readFileKey = regexp.MustCompile(`\.(ca_file|rego_file|file|cert|key|ca_source\.path)$`)

// outsideInputs returns what the shared settings let a replica read, and its folder lacks: the paths of
// files, and environment variables as $NAME.
func (d *directory) outsideInputs(replica Replica, shared *yaml.Node) (inputs []string) {
	if shared == nil {
		return nil
	}
	noting := func(prefix string) input.Source {
		return func(name string) (string, error) {
			inputs = append(inputs, prefix+name)
			return "", errors.ErrUnsupported
		}
	}
	ignore := func(int, string, string) {}
	sources := map[string]input.Source{"file": noting(""), "env": noting("$")}
	input.Resolver{Sources: sources, Fail: ignore, FailToRead: ignore, Warn: ignore}.Resolve(shared)
	for key, values := range flatten(shared) {
		for _, value := range values {
			if readFileKey.MatchString(key) && strings.HasPrefix(value, "/") {
				inputs = append(inputs, value)
			}
		}
	}
	slices.Sort(inputs)
	return slices.DeleteFunc(slices.Compact(inputs), func(path string) bool {
		name, isInstalled := strings.CutPrefix(path, installDir+"/")
		return isInstalled && d.has(replica.Folder()+"/"+name)
	})
}
