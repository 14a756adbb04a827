//go:build compat

package compat_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/test/compat"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// siteFolder turns what one run of "group join" has written into a surface. Each file is a subject,
// also one inside a Secret. Its properties are its mode and its settings.
type siteFolder struct {
	line, dir string
	// root is where the run had its "/", if that was not the machine's.
	root string
	// inputs are the contents that the run was given, by name.
	inputs map[string]string
	// varying replaces what differs from run to run.
	varying *strings.Replacer
}

var (
	invitationID = regexp.MustCompile(`-[0-9a-f]{12}$`)
	// checksum matches a digest of files that have the replica's port, which differs from run to run.
	checksum = regexp.MustCompile(`=[0-9a-f]{64}$`)
	// readAtStart matches the settings that name a file without which a node ends at its start.
	readAtStart = regexp.MustCompile(`\.controller\.clients\[0\]\.tls\.\S+\.(path|cert|key)=(.*)`)
)

func (f siteFolder) add(surface compat.Surface, file string, properties ...string) {
	surface.Add(f.line + " " + file)
	for _, property := range properties {
		property = checksum.ReplaceAllString(f.varying.Replace(property), "=CHECKSUM")
		surface.Add(f.line+" "+file, strings.Join(strings.Fields(property), "_"))
	}
}

func (f siteFolder) describe(t *testing.T, surface compat.Surface) {
	t.Helper()
	must.Succeed(t, fs.WalkDir(os.DirFS(f.dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		must.Succeed(t, err)
		content := read(t, f.dir, name)
		name = invitationID.ReplaceAllString(name, "-ID")
		f.add(surface, name, fmt.Sprintf("mode=%o", info.Mode()))
		if name == "secret.yaml" {
			f.describeSecrets(t, surface, content)
			return nil
		}
		properties := f.properties(t, name, content)
		f.add(surface, name, properties...)
		if name == "node.yaml" && f.hasFilesForStart(properties) {
			f.add(surface, "node", "starts-before-its-sidecar")
		}
		return nil
	}))
}

func (f siteFolder) describeSecrets(t *testing.T, surface compat.Surface, content string) {
	t.Helper()
	for documents := yaml.NewDecoder(strings.NewReader(content)); ; {
		var secret struct {
			Metadata struct{ Name string }
			Data     map[string]string
		}
		err := documents.Decode(&secret)
		if errors.Is(err, io.EOF) {
			return
		}
		must.Succeed(t, err)
		f.add(surface, "Secret/"+secret.Metadata.Name)
		for name, encoded := range secret.Data {
			decoded, err := base64.StdEncoding.DecodeString(encoded)
			must.Succeed(t, err)
			f.add(surface, "Secret/"+secret.Metadata.Name+"/"+name, f.properties(t, name, string(decoded))...)
		}
	}
}

// properties returns the settings of a file, or says which input it is a copy of.
func (f siteFolder) properties(t *testing.T, name, content string) []string {
	t.Helper()
	for input, given := range f.inputs {
		if content == given {
			return []string{"copy-of=" + input}
		}
	}
	if filepath.Ext(name) != ".yaml" {
		return nil
	}
	var document any
	must.Succeed(t, yaml.Unmarshal([]byte(content), &document))
	return settings("", document)
}

func (f siteFolder) hasFilesForStart(settings []string) bool {
	for _, setting := range settings {
		if match := readAtStart.FindStringSubmatch(setting); match != nil {
			if _, err := os.Stat(f.root + match[2]); err != nil {
				return false
			}
		}
	}
	return true
}
