package cmdline

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// NamedArgs returns a validator that accepts one argument for each word of names. Words in brackets are
// optional. Its error names the missing argument, and shows no argument's value, which may be a secret.
func NamedArgs(names string) cobra.PositionalArgs {
	words := strings.Fields(names)
	return func(command *cobra.Command, args []string) error {
		switch {
		case len(args) < len(words) && !strings.HasPrefix(words[len(args)], "["):
			return fmt.Errorf("%s is missing: %s %s", words[len(args)], command.CommandPath(), names)
		case len(args) > len(words):
			return fmt.Errorf("%d arguments are too many: %s %s", len(args), command.CommandPath(), names)
		}
		return nil
	}
}

// CompleteFlag registers the shell completion of a flag's values.
func CompleteFlag(command *cobra.Command, flag string, complete cobra.CompletionFunc) {
	// Registration fails only if the flag does not exist or already has a completion.
	_ = command.RegisterFlagCompletionFunc(flag, complete)
}
