package cli

import (
	"cmp"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// submitAndPrint calls an RPC that changes state. On success it prints the given sentence, followed by
// any remarks (notes) in the response.
func submitAndPrint[Request, Response any](
	c *client.Client, printer *output.Printer, command *cobra.Command,
	action string, request *Request, call client.UnaryMethod[Request, Response], sentence, name string,
) error {
	answer, err := c.Submit(command, action, request, call)
	if err != nil {
		return err
	}
	var notes, missedBy []string
	if revocation, ok := any(answer).(interface{ GetMissedBy() []string }); ok {
		missedBy = revocation.GetMissedBy()
	}
	if noted, ok := any(answer).(interface{ GetNotes() []string }); ok {
		notes = noted.GetNotes()
	}
	// The sentence is not abbreviated, since it quotes what the user has typed.
	text := output.Printable(sentence) + unchangedRemark(c) + printer.DisplayText(command.OutOrStdout(), output.Indented("", notes))
	err = output.Write(command, text, printer.Format.Document(withChanged(c, any(answer).(proto.Message))), []string{name})
	return cmp.Or(err, exit.IfHubsMissed(missedBy))
}

// withChanged returns a message with the keys "changed" and "effects" for its document, as far as a replica has reported them.
func withChanged(c *client.Client, message proto.Message) any {
	keys := map[string]any{}
	if changed, known := c.Changed(); known {
		keys["changed"] = changed
	}
	if effects := c.Effects(); len(effects) > 0 {
		keys["effects"] = effectDocuments(effects)
	}
	return output.Extend(message, keys)
}

// unchangedRemark returns what follows the sentence of a command that had nothing left to do.
func unchangedRemark(c *client.Client) string {
	if changed, known := c.Changed(); known && !changed {
		return " (already so: nothing was changed)"
	}
	return ""
}
