package operator

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/input"
)

// contextsVariable names the file of contexts in the environment.
const contextsVariable = "SLIM_CP_CONTEXTS_FILE"

// contextsFile holds the clusters that a user works with.
type contextsFile struct {
	Current  string                  `yaml:"current_context,omitempty"`
	Contexts map[string]savedContext `yaml:"contexts"`

	path   string // empty: the user has no home
	doubts []string
}

// savedContext says how to reach one cluster.
type savedContext struct {
	Server       string `yaml:"server"`
	BasicAuth    string `yaml:"basic_auth_creds,omitempty"`
	TokenFile    string `yaml:"token_file,omitempty"`
	TokenCommand string `yaml:"token_command,omitempty"`
	TLS          struct {
		CAFile     string `yaml:"ca_file,omitempty"`
		CertFile   string `yaml:"cert_file,omitempty"`
		KeyFile    string `yaml:"key_file,omitempty"`
		ServerName string `yaml:"server_name,omitempty"`
		SkipVerify bool   `yaml:"insecure_skip_verify,omitempty"`
	} `yaml:"tls,omitempty"`
}

func contextsPath() string {
	if folder, err := os.UserConfigDir(); err == nil && os.Getenv(contextsVariable) == "" {
		return filepath.Join(folder, "slim-cp", "contexts.yaml")
	}
	return os.Getenv(contextsVariable)
}

// readContexts reads the file. Without one there are no contexts.
func readContexts() (contextsFile, error) {
	contexts := contextsFile{path: contextsPath()}
	warnings, err := input.Format{Syntax: input.Nowhere}.Read(context.Background(), contexts.path, &contexts)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return contextsFile{}, fmt.Errorf("read contexts: %w", err)
	}
	contexts.doubts = warnings
	return contexts, nil
}

// changeContexts reads the file, and replaces it by what change makes of it.
func changeContexts(ctx context.Context, change func(*contextsFile) error) error {
	if contextsPath() == "" {
		return errors.New("there is no place for contexts: set HOME or " + contextsVariable)
	}
	unlock, err := lockFolderOf(ctx, contextsPath())
	if err != nil {
		return err
	}
	defer unlock()
	file, err := readContexts()
	if err != nil {
		return err
	}
	if file.Contexts == nil {
		file.Contexts = map[string]savedContext{}
	}
	if err := change(&file); err != nil {
		return err
	}
	var text bytes.Buffer
	if err := encode(&text, formatYAML, file); err != nil {
		return fmt.Errorf("encode contexts: %w", err)
	}
	if err := writePrivate(file.path, text.Bytes()); err != nil {
		return fmt.Errorf("write contexts: %w", err)
	}
	return nil
}

func (f contextsFile) names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

// find returns a context. Relative paths in it begin at the file's directory.
func (f contextsFile) find(name string) (savedContext, error) {
	saved, found := f.Contexts[name]
	switch {
	case !found:
		return saved, fmt.Errorf("context %q is not known: see \"context list\"", name)
	case saved.Server == "":
		return saved, fmt.Errorf("%s: context %q has no server", f.path, name)
	}
	saved.resolvePaths(filepath.Dir(f.path))
	return saved, nil
}

func (s *savedContext) resolvePaths(base string) {
	for _, path := range []*string{&s.TokenFile, &s.TLS.CAFile, &s.TLS.CertFile, &s.TLS.KeyFile} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(base, *path)
		}
	}
}

// has reports whether all of some servers are the context's.
func (s savedContext) has(servers string) bool {
	own := splitServers(s.Server)
	return !slices.ContainsFunc(splitServers(servers), func(server string) bool { return !slices.Contains(own, server) })
}

func splitServers(text string) []string { return mapped(strings.Split(text, ","), strings.TrimSpace) }

// applyContext fills in what a context says. One that is named yields to flags only. The
// current one also yields to the environment, and does not apply to servers that are not its
// own: its credentials must not go to whoever else is asked.
func (c *connectionFlags) applyContext() error {
	file, err := c.contexts()
	name, named := c.context, c.context != ""
	if !named {
		name = file.Current
	}
	if !named && c.server != "" && !file.Contexts[name].has(c.server) {
		return nil // also if the file cannot be read, as in a service without a home
	}
	if err != nil || name == "" {
		return err
	}
	saved, err := file.find(name)
	if err != nil {
		return err
	}
	// Settings that belong together come from one place.
	takes := func(flags ...string) bool {
		for _, flag := range flags {
			if place := c.places[flag]; place == "--"+flag || place != "" && !named {
				return false
			}
		}
		for _, flag := range flags {
			c.places[flag] = "context " + name + ": " + flag
		}
		return true
	}
	if takes(serverFlag) {
		c.server = saved.Server
	}
	if saved.BasicAuth+saved.TokenFile+saved.TokenCommand != "" && takes(basicAuthFlag, tokenFileFlag, tokenCommandFlag) {
		c.basicAuth, c.tokenFile, c.tokenCommand = saved.BasicAuth, saved.TokenFile, saved.TokenCommand
	}
	if (saved.TLS.CAFile != "" || saved.TLS.SkipVerify) && takes(caFileFlag, skipVerifyFlag) {
		c.caFile, c.skipVerify = saved.TLS.CAFile, saved.TLS.SkipVerify
	}
	// "Verify the server" names no authority, and must not turn TLS off.
	c.caFile = cmp.Or(c.caFile, saved.TLS.CAFile)
	c.contextTLS = saved.TLS.SkipVerify
	if saved.TLS.ServerName != "" && takes(serverNameFlag) {
		c.serverName = saved.TLS.ServerName
	}
	if saved.TLS.CertFile+saved.TLS.KeyFile != "" && takes(certFileFlag, keyFileFlag) {
		c.certFile, c.keyFile = saved.TLS.CertFile, saved.TLS.KeyFile
	}
	return nil
}
