package cli

import (
	"bytes"
	"fmt"

	"github.com/spf13/cobra"
)

// Print writes a result in the format of --output: as text, as a document of maps, lists and scalars,
// or as one name per line.
func Print(command *cobra.Command, text string, document any, names ...string) error {
	return writeOutput(command, printableLines(text), document, names)
}

// writeOutput writes a result in the format of --output. The text must already be escaped, and may have
// colours. It makes a single write, so that a reader never sees half of a result that failed.
func writeOutput(command *cobra.Command, text string, document any, names []string) error {
	var output bytes.Buffer
	switch chosen := formatOf(command); chosen {
	case formatJSON, formatYAML, formatProtoJSON:
		if err := encode(&output, chosen, document); err != nil {
			return fmt.Errorf("encode the answer as %s: %w", chosen, err)
		}
	case formatName:
		seen := map[string]bool{"": true, absent: true}
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				output.WriteString(printable(name) + "\n")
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

// warn writes each warning as one line to the error stream.
func warn(command *cobra.Command, warnings ...string) {
	for _, warning := range warnings {
		fmt.Fprintln(command.ErrOrStderr(), "Warning: "+oneLine(warning))
	}
}
