package cli

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// secretFileFlag is the flag that reads a secret from a file, since everybody on the machine can see a
// command's arguments.
const secretFileFlag = "secret-file"

// addSecretCommand builds the "add" command of groups or domains. It reads the secret, and passes it to set.
func addSecretCommand(c *client.Client, word groupTermAndRPCs, set func(command *cobra.Command, name, secret string) error) *cobra.Command {
	var file string
	short := "Set the registration secret of a " + word.singular
	add := verbCommand("add NAME [SECRET]", short, func(command *cobra.Command, args []string) error {
		secret, err := readSecret(c, command, args[1:], file)
		if err != nil {
			return err
		}
		return set(command, args[0], secret)
	}, groupNames(c))
	add.Flags().StringVar(&file, secretFileFlag, "",
		"read the secret from this `file` instead (\"-\": standard input), without its trailing newline")
	return add
}

// removeSecretCommand builds the "remove" command of groups or domains.
func removeSecretCommand(c *client.Client, word groupTermAndRPCs, run func(*cobra.Command, []string) error) *cobra.Command {
	return removeCommand("NAME", "Drop a "+word.singular+"'s registration secret and disconnect its nodes", run, groupNames(c))
}

// removedText is the sentence that "remove" prints for a group or a domain.
func removedText(word groupTermAndRPCs, name string) string {
	return fmt.Sprintf("%s '%s' removed (all nodes disconnected)", word.capitalized, name)
}

// readSecret returns the secret from the argument or from the file. No error contains the secret.
func readSecret(c *client.Client, command *cobra.Command, args []string, path string) (string, error) {
	switch {
	case len(args) > 0 && path == "":
		return args[0], nil
	case (len(args) > 0) == (path != ""):
		return "", exit.UsageErrorf("give either SECRET or --%s", secretFileFlag)
	}
	ctx, cancel := c.FileReadContext(command)
	defer cancel()
	content, err := input.ReadText(ctx, path, input.Secret)
	if err != nil {
		return "", fmt.Errorf("read secret: %w", err)
	}
	if warning := input.WhitespaceWarning(input.TrimBOMAndNewline(string(content))); warning != "" {
		output.Warn(command, "the secret "+warning)
	}
	if !utf8.Valid(content) {
		return "", fmt.Errorf("read secret: %s is not text: save it as UTF-8", path)
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(content), "\n"), "\r"), nil
}
