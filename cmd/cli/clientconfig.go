package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/userfile"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/network/dial"
)

// NewConfigCommand builds "slimctl config", which shows and changes slimctl's own configuration file.
func NewConfigCommand() *cobra.Command {
	list := listCommand("Show the file, without its secrets", func(command *cobra.Command) error {
		_, document, err := readSettings(command)
		if err != nil {
			return err
		}
		redact(document)
		text, err := yaml.Marshal(document)
		if err != nil {
			return err
		}
		_, err = command.OutOrStdout().Write(text)
		return err
	})
	set := &cobra.Command{Use: "set", Short: "Change a setting of the file, and leave the others as they are"}
	for _, s := range clientSettings() {
		set.AddCommand(&cobra.Command{
			Use:   s.use,
			Short: s.short,
			Args:  cobra.ExactArgs(strings.Count(s.use, " ")),
			RunE:  func(command *cobra.Command, values []string) error { return changeSettings(command, s.set, values) },
		})
	}
	command := nounCommand(&cobra.Command{Use: "config", Short: "Show and change the client configuration file"}, list, set)
	addExamples(command, slimctlExamples)
	return command
}

// clientSetting is a subcommand of "config set", which changes one setting in slimctl's configuration file.
type clientSetting struct {
	use, short string
	set        func(document *yaml.Node, values []string) error
}

func clientSettings() []clientSetting {
	return []clientSetting{
		{"basic-auth-creds USERNAME:PASSWORD", "Set the credentials", func(document *yaml.Node, values []string) error {
			user, password, ok := strings.Cut(values[0], ":")
			if !ok {
				return exit.UsageErrorf("basic-auth-creds: accepted is USERNAME:PASSWORD")
			}
			return setKey(document, "auth", map[string]string{"type": "basic", "username": user, "password": password})
		}},
		{"server HOST:PORT", "Set the control plane to ask", func(document *yaml.Node, values []string) error {
			return setKey(document, "endpoint", values[0])
		}},
		{"timeout LIMIT", "Set the limit for connecting and for an answer, like 15s or 1m", func(document *yaml.Node, values []string) error {
			if _, err := cmdline.ParseDuration(values[0]); err != nil {
				return exit.UsageErrorf("timeout: %w", err)
			}
			return errors.Join(setKey(document, "connect_timeout", values[0]), setKey(document, "request_timeout", values[0]))
		}},
		{"tls-ca-file FILE", "Set the CAs to trust", func(document *yaml.Node, values []string) error {
			return setTLSKey(document, "ca_source", map[string]string{"type": "file", "path": values[0]}, "ca_file")
		}},
		{"tls-cert CERT_FILE KEY_FILE", "Set the client certificate and its key", func(document *yaml.Node, values []string) error {
			return setTLSKey(document, "source", map[string]string{"type": "file", "cert": values[0], "key": values[1]}, "cert_file", "key_file")
		}},
		{"tls-insecure-skip-verify BOOLEAN", "Set whether the server is not verified: true or false", func(document *yaml.Node, values []string) error {
			skip, err := strconv.ParseBool(values[0])
			if err != nil {
				return exit.UsageErrorf("tls-insecure-skip-verify %q: accepted are true and false", values[0])
			}
			return setTLSKey(document, "insecure_skip_verify", skip)
		}},
	}
}

// settingsPath returns the path of slimctl's configuration file, which need not exist. named is true if
// a flag or an environment variable gave the path.
func settingsPath(command *cobra.Command) (path string, named bool) {
	path, _ = command.Flags().GetString(client.ConfigFlag) // If the command has no such flag, path is empty.
	path = cmp.Or(path, os.Getenv(client.Slimctl.EnvVariable(client.ConfigFlag)))
	return dial.ClientFilePath(path), path != ""
}

// readSettings reads slimctl's configuration file as a YAML mapping node, which preserves comments and
// references, and has its aliases written out. A missing file gives an empty mapping, except that
// "config list" fails if a flag or an environment variable named the file.
func readSettings(command *cobra.Command) (path string, document *yaml.Node, err error) {
	path, named := settingsPath(command)
	document, err = readYAML(command.Context(), path)
	switch {
	case err != nil && (!errors.Is(err, fs.ErrNotExist) || named && command.Name() == "list"):
		return "", nil, fmt.Errorf("configuration file: %w", err)
	case document == nil:
		return path, &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}, nil
	case document.Kind != yaml.MappingNode:
		return "", nil, fmt.Errorf("%s: expected a map of settings", path)
	}
	output.Warn(command, yamlWarnings(path, document)...)
	return path, document, nil
}

func changeSettings(command *cobra.Command, set func(*yaml.Node, []string) error, values []string) error {
	path, _ := settingsPath(command)
	unlock, err := userfile.LockFolderOf(command.Context(), path)
	if err != nil {
		return err
	}
	defer unlock()
	path, document, err := readSettings(command)
	if err != nil {
		return err
	}
	if err := set(document, values); err != nil {
		return err
	}
	text, err := yaml.Marshal(document)
	if err != nil {
		return err
	}
	if err := userfile.WritePrivate(path, text); err != nil {
		return fmt.Errorf("configuration file: %w", err)
	}
	return nil
}

// lookUpKey returns the index of a key's value in mapping.Content, or -1 if the key is missing.
func lookUpKey(mapping *yaml.Node, key string) int {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i + 1
		}
	}
	return -1
}

// setKey sets a key of a mapping.
func setKey(mapping *yaml.Node, key string, value any) error {
	var node yaml.Node
	if err := node.Encode(value); err != nil {
		return err
	}
	if at := lookUpKey(mapping, key); at >= 0 {
		mapping.Content[at] = &node
		return nil
	}
	mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, &node)
	return nil
}

// setTLSKey sets a key in the "tls" section, and deletes the replaced keys, which are older forms of
// the same setting.
func setTLSKey(document *yaml.Node, key string, value any, replaced ...string) error {
	at := lookUpKey(document, "tls")
	if at < 0 || document.Content[at].Kind != yaml.MappingNode {
		if err := setKey(document, "tls", map[string]string{}); err != nil {
			return err
		}
		at = lookUpKey(document, "tls")
	}
	tls := document.Content[at]
	for _, old := range replaced {
		if i := lookUpKey(tls, old); i >= 0 {
			tls.Content = slices.Delete(tls.Content, i-1, i+1)
		}
	}
	tls.Style = 0
	return setKey(tls, key, value)
}

// readYAML returns the document of a client's file, nil if it is empty. The error names the file.
func readYAML(ctx context.Context, path string) (*yaml.Node, error) {
	text, err := input.Read(ctx, path, input.Settings)
	if err != nil {
		return nil, err
	}
	document, err := input.Resolver{MergesKeys: true}.Expand(text, input.Settings)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return document, nil
}

func yamlWarnings(path string, document *yaml.Node) []string {
	return xslices.Map(input.CharWarnings(document), func(warning error) string { return path + ": " + warning.Error() })
}
