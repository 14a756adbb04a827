package output

import (
	"bytes"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/internal/files/private"
)

// Print writes a result in the format of --output: as text, as a document of maps, lists and scalars,
// or as one name per line.
func Print(command *cobra.Command, text string, document any, names ...string) error {
	return Write(command, printableLines(text), document, names)
}

// Write writes a result in the format of --output. The text must already be escaped, and may have
// colours. It makes a single write, so that a reader never sees half of a result that failed.
func Write(command *cobra.Command, text string, document any, names []string) error {
	var output bytes.Buffer
	switch chosen := FormatOf(command); chosen {
	case JSON, YAML, ProtoJSON:
		if err := Encode(&output, chosen, document); err != nil {
			return fmt.Errorf("encode the answer as %s: %w", chosen, err)
		}
	case Name:
		seen := map[string]bool{"": true, Absent: true}
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				output.WriteString(Printable(name) + "\n")
			}
		}
	default:
		output.WriteString(text)
	}
	if _, err := command.OutOrStdout().Write(output.Bytes()); err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}

// PrepareForSecret makes the command's output private if that is a regular file, which a shell creates
// readable by all. A command that prints a secret calls it first, before it changes anything.
func PrepareForSecret(command *cobra.Command) error {
	if file := FileOf(command.OutOrStdout()); file != nil {
		return private.Restrict(file)
	}
	return nil
}

// Warn writes each warning as one line to the error stream.
func Warn(command *cobra.Command, warnings ...string) {
	for _, warning := range warnings {
		fmt.Fprintln(command.ErrOrStderr(), "Warning: "+OneLine(warning))
	}
}
