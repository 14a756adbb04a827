package client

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

	"github.com/slim-cp/slim-cp/cmd/cli/internal/userfile"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// ContextsVariable is the environment variable that names the contexts file.
const ContextsVariable = "SLIM_CP_CONTEXTS_FILE"

// ContextsFile is the file of a user's saved contexts.
type ContextsFile struct {
	Current  string                  `yaml:"current_context,omitempty"`
	Contexts map[string]SavedContext `yaml:"contexts"`

	path     string // empty if the user has no home directory
	warnings []string
}

// SavedContext has the addresses and credentials of one cluster.
type SavedContext struct {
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
	if folder, err := os.UserConfigDir(); err == nil && os.Getenv(ContextsVariable) == "" {
		return filepath.Join(folder, "slim-cp", "contexts.yaml")
	}
	return os.Getenv(ContextsVariable)
}

// ReadContexts reads the contexts file. A missing file means that there are no contexts.
func ReadContexts() (ContextsFile, error) {
	contexts := ContextsFile{path: contextsPath()}
	warnings, err := input.Format{Syntax: input.Nowhere}.Read(context.Background(), contexts.path, &contexts)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return ContextsFile{}, fmt.Errorf("read contexts: %w", err)
	}
	contexts.warnings = warnings
	return contexts, nil
}

// ChangeContexts locks and reads the contexts file, applies change, and writes the file back with its comments.
func ChangeContexts(ctx context.Context, change func(*ContextsFile) error) (changed bool, err error) {
	if contextsPath() == "" {
		return false, errors.New("there is no place for contexts: set HOME or " + ContextsVariable)
	}
	unlock, err := userfile.LockFolderOf(ctx, contextsPath())
	if err != nil {
		return false, err
	}
	defer unlock()
	file, err := ReadContexts()
	if err != nil {
		return false, err
	}
	if file.Contexts == nil {
		file.Contexts = map[string]SavedContext{}
	}
	current, before := file.Current, maps.Clone(file.Contexts)
	if err := change(&file); err != nil || file.Current == current && maps.Equal(file.Contexts, before) {
		return false, err
	}
	// Only the comments come from this reading. The file may be missing, and ReadContexts has reported all else.
	content, _ := input.Read(ctx, file.path, input.Settings)
	earlier, _ := input.ParseYAML(content, input.Settings)
	var text bytes.Buffer
	if err := output.EncodeWithComments(&text, file, earlier); err != nil {
		return false, fmt.Errorf("encode contexts: %w", err)
	}
	if err := userfile.WritePrivate(file.path, text.Bytes()); err != nil {
		return false, fmt.Errorf("write contexts: %w", err)
	}
	return true, nil
}

// Names returns the names of the contexts, sorted.
func (f ContextsFile) Names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

// Find returns the context of that name, with relative paths resolved against the file's directory.
func (f ContextsFile) Find(name string) (SavedContext, error) {
	saved, found := f.Contexts[name]
	switch {
	case !found:
		return saved, fmt.Errorf("context %q is not known: see \"context list\"", name)
	case saved.Server == "":
		return saved, fmt.Errorf("%s: context %q has no server", f.path, name)
	}
	saved.ResolvePaths(filepath.Dir(f.path))
	return saved, nil
}

// ResolvePaths makes the relative paths of the context begin at the directory base.
func (s *SavedContext) ResolvePaths(base string) {
	for _, path := range []*string{&s.TokenFile, &s.TLS.CAFile, &s.TLS.CertFile, &s.TLS.KeyFile} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(base, *path)
		}
	}
}

// hasServers reports whether every server of a comma-separated list belongs to the context.
func (s SavedContext) hasServers(servers string) bool {
	own := SplitServers(s.Server)
	return !slices.ContainsFunc(SplitServers(servers), func(server string) bool { return !slices.Contains(own, server) })
}

// SplitServers splits a comma-separated list of addresses.
func SplitServers(text string) []string {
	return xslices.Map(strings.Split(text, ","), strings.TrimSpace)
}

// applyContext fills in the connection settings from a saved context. A context that is named
// explicitly is overridden only by flags. The current context is also overridden by the environment,
// and is ignored if a server outside of it is given: its credentials must not be sent to other servers.
func (c *connectionFlags) applyContext() error {
	file, err := c.loadContexts()
	name, named := c.context, c.context != ""
	if !named {
		name = file.Current
	}
	if !named && c.server != "" && !file.Contexts[name].hasServers(c.server) {
		return nil // No context applies, so ignore an unreadable file, as in a service without a home directory.
	}
	if err != nil || name == "" {
		return err
	}
	saved, err := file.Find(name)
	if err != nil {
		return err
	}
	// takes reports whether the context may set a group of related flags, because no source of higher
	// precedence has set any of them. If so, it records the context as their source.
	takes := func(flags ...string) bool {
		for _, flag := range flags {
			if source := c.sources[flag]; source == "--"+flag || source != "" && !named {
				return false
			}
		}
		for _, flag := range flags {
			c.sources[flag] = "context " + name + ": " + flag
		}
		return true
	}
	if c.contextServers = saved.Server; takes(ServerFlag) {
		c.server = saved.Server
	}
	if saved.BasicAuth+saved.TokenFile+saved.TokenCommand != "" && takes(BasicAuthFlag, TokenFileFlag, TokenCommandFlag) {
		c.basicAuth, c.tokenFile, c.tokenCommand = saved.BasicAuth, saved.TokenFile, saved.TokenCommand
	}
	if (saved.TLS.CAFile != "" || saved.TLS.SkipVerify) && takes(CAFileFlag, SkipVerifyFlag) {
		c.caFile, c.skipVerify = saved.TLS.CAFile, saved.TLS.SkipVerify
	}
	// Keep the context's CA even if --tls.insecure_skip_verify=false overrides its settings: that flag
	// names no CA, and must not turn TLS off.
	c.caFile = cmp.Or(c.caFile, saved.TLS.CAFile)
	c.savedContextUsesTLS = saved.TLS.SkipVerify
	if saved.TLS.ServerName != "" && takes(ServerNameFlag) {
		c.serverName = saved.TLS.ServerName
	}
	if saved.TLS.CertFile+saved.TLS.KeyFile != "" && takes(CertFileFlag, KeyFileFlag) {
		c.certFile, c.keyFile = saved.TLS.CertFile, saved.TLS.KeyFile
	}
	return nil
}
