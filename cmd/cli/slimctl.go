package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/fsm"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
)

// upstreamFilterNames are slimctl's names for the filters of links and routes.
var upstreamFilterNames = filterNames{origin: "origin-node-id", originShorthand: "o", target: "target-node-id"}

// slimctlCommands builds the nouns of slimctl, which have only upstream's verbs and flags.
func slimctlCommands(options Options) []*cobra.Command {
	c, printer := client.New(client.Slimctl, options.Server), output.NewPrinter(output.UpstreamStyle)
	// Upstream's tables summarise nothing, so each list is verbose.
	verboseLister := func() *lister { return &lister{client: c, printer: printer, verbose: true} }
	segments := &segmentList{lister: verboseLister(), word: domainNoun()}
	nouns := []*cobra.Command{
		nodeNoun(upstreamNodeListCommand(verboseLister())),
		connectionNoun(connectionListCommand(verboseLister())),
		routeNoun(upstreamRouteListCommand(verboseLister())),
		linkNoun(c, printer, domainNoun().singular, upstreamLinkListCommand(verboseLister())),
		segmentNoun(c, printer, domainNoun(), listCommand("List the segments", segments.run)),
		// There is a noun for each generation of upstream's RPC names, since a server from before the rename
		// supports only the older names.
		upstreamGroupCommand(c, printer, domainNoun(), upstreamGroupListCommand(verboseLister(), domainNoun())),
		upstreamGroupCommand(c, printer, groupNoun(), upstreamGroupListCommand(verboseLister(), groupNoun())),
	}
	addConnectionFlags(nouns, c, options.ConnectionFlags)
	for _, noun := range nouns {
		printer.Format.AddFlag(noun, "") // Upstream's -o is the origin.
		addExamples(noun, slimctlExamples)
		makeInterruptible(noun, c, nil)
	}
	return nouns
}

// upstreamGroupCommand builds slimctl's "domain" or "group" around its list command.
func upstreamGroupCommand(c *client.Client, printer *output.Printer, word groupTermAndRPCs, list *cobra.Command) *cobra.Command {
	add := addSecretCommand(c, word, func(command *cobra.Command, name, secret string) error {
		// The response of upstream's RPC has no field for a warning, so warn of a guessable secret here.
		// The server refuses a secret that is too short.
		if len(secret) >= fsm.MinSecretBytes && linkkey.Guessable(secret) {
			output.Warn(command, linkkey.GuessableWarning(name))
		}
		action, text := "add "+word.singular+" "+name, fmt.Sprintf("%s '%s' added", word.capitalized, name)
		request := &controlplanepb.AddDomainRequest{DomainName: name, Secret: secret}
		return submitAndPrint(c, printer, command, action, request, word.add, text, name)
	})
	remove := removeSecretCommand(c, word, func(command *cobra.Command, args []string) error {
		return removeUpstreamGroup(c, printer, command, word, args[0])
	})
	return nounCommand(&cobra.Command{Use: word.singular, Short: "The " + word.singular + "s that nodes belong to"}, list, add, remove)
}

// removeUpstreamGroup removes a group or a domain. It warns if there was none, since upstream's call takes any name.
func removeUpstreamGroup(c *client.Client, printer *output.Printer, command *cobra.Command, word groupTermAndRPCs, name string) error {
	action := "remove " + word.singular + " " + name
	before, err := fetchGroups(c, command, action, word)
	if err != nil {
		return err
	}
	request := &controlplanepb.RemoveDomainRequest{DomainName: name}
	err = submitAndPrint(c, printer, command, action, request, word.remove, removedText(word, name), name)
	if err == nil && !slices.Contains(xslices.Map(before, (*controlplanepb.DomainEntry).GetDomainName), name) {
		output.Warn(command, word.singular+" '"+output.Printable(name)+"' was not there")
	}
	return err
}
