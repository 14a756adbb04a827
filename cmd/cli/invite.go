package cli

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/internal/text/shell"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxInvitationBytes bounds an encoded invitation. It is below the size limit of input.Token, so that
// the invitation's file may also have line breaks.
const maxInvitationBytes = 48 << 10

func inviteCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	var addresses []string
	var caFile string
	var replace bool
	life := duration(time.Hour)
	command := &cobra.Command{
		Use:   "invite NAME",
		Short: "Print a line with which one site can join as this group",
		Long: "Print a line with which one site can join as this group, by \"slim-cp group join\". Whoever has the line can do that, so pass it on as you would a password. " +
			"A file to which the output is redirected is made private. " +
			"With a context of \"config generate\" it needs no flag: the addresses and the CA are in the operator's folder. " +
			"It needs registration by shared secrets, and a southbound listener with TLS and without client_ca, auth or SPIRE.",
		Args: cmdline.NamedArgs("NAME"), ValidArgsFunction: completeArgs(groupNames(c)),
		RunE: func(command *cobra.Command, args []string) error {
			line := &slimcppb.InvitationLine{Group: args[0], Code: make([]byte, site.CodeBytes)}
			_, _ = rand.Read(line.Code) // crypto/rand.Read never fails.
			if err := addAddressesAndCAs(c, command, line, addresses, caFile); err != nil {
				return err
			}
			return invite(c, printer, command, line, &slimcppb.InviteRequest{Group: args[0], LifeNanos: int64(life), Replace: replace})
		},
	}
	flags := command.Flags()
	flags.StringSliceVar(&addresses, "address", nil, "`HOST:PORT` at which the site reaches the southbound port, or those of all replicas (default: those of a generated context)")
	flags.StringVar(&caFile, "ca-file", "", "`file` with the CA of that port's certificate (default: that of a generated context; with --address, the site's system has it)")
	flags.Var(&life, "expires", "how long the invitation can be redeemed")
	flags.BoolVar(&replace, "replace", false, "let the site replace the secret that the group has, and so take the place of an evicted site")
	cmdline.CompleteFlag(command, "address", cobra.NoFileCompletions)
	return command
}

// addAddressesAndCAs fills in the addresses and CAs of an invitation. Without --address, both come from
// the folder that "config generate" wrote for the operator. With --address, the CA is not taken from
// there, since such an address may lead to a proxy with a public certificate.
func addAddressesAndCAs(c *client.Client, command *cobra.Command, line *slimcppb.InvitationLine, addresses []string, caFile string) error {
	ctx, cancel := c.FileReadContext(command)
	defer cancel()
	trusted, err := c.TrustedCAFile(command)
	if err != nil {
		return err
	}
	addressSource, caSource := "--address", "--ca-file"
	switch {
	case trusted == "":
	case command.Flags().Changed("address"):
		if caFile == "" {
			output.Warn(command, "the invitation has no CA, so the site's system must trust the certificate at that address. "+
				"If the replicas' own CA has signed it, invite again with "+shell.Command("--ca-file %s", trusted))
		}
	default:
		// Read the defaults from the folder of the trusted CA file. That folder belongs to the cluster
		// in use, whatever its context is called.
		generated, err := clusterfiles.ReadInvitationDefaults(ctx, filepath.Dir(trusted))
		if errors.Is(err, fs.ErrNotExist) {
			return exit.UsageErrorf(`--address is missing: give HOST:PORT of the southbound port, or run "config generate" again `+
				"for an operator's folder with %s", clusterfiles.InvitationsFile)
		}
		if err != nil {
			return err
		}
		addresses, addressSource = generated.Addresses, filepath.Join(filepath.Dir(trusted), clusterfiles.InvitationsFile)
		if caFile == "" {
			caFile, caSource = generated.CAFile, addressSource
		}
	}
	if line.Addresses, err = site.TLSAddresses(addresses); err != nil {
		return exit.UsageErrorf("%s: %v", addressSource, err)
	}
	if line.Authorities, err = site.ReadAuthorities(ctx, caFile); err != nil {
		return fmt.Errorf("%s: %w", caSource, err)
	}
	return nil
}

func invite(
	c *client.Client, printer *output.Printer, command *cobra.Command, line *slimcppb.InvitationLine, request *slimcppb.InviteRequest,
) error {
	text, err := site.Encode(line)
	if err != nil || len(text) > maxInvitationBytes {
		return cmp.Or(err, errors.New("--ca-file has too many certificates for an invitation: give only the CA of the southbound port"))
	}
	if err := output.PrepareForSecret(command); err != nil {
		return err
	}
	hash := sha256.Sum256(line.GetCode())
	request.CodeHash = hash[:]
	answer, err := c.Submit(command, "invite group "+line.GetGroup(), request, client.API.Invite)
	if err != nil {
		return err
	}
	id, expires := answer.GetInvitation().GetId(), answer.GetInvitation().GetExpiresUnixNanos()
	notes := []string{
		"At the site, run: sudo slim-cp group join INVITATION_FILE --dir /etc/slim",
		"If other sites dial it, add: --external-endpoint HOST:46359",
	}
	links := []string{}
	if answer.GetEvicted() {
		notes = append(notes, "The group stays evicted until the new site joins. Its former secret then lets nobody in.")
	}
	switch {
	case answer.GetUnlinked() && answer.GetFileTopology():
		notes = append(notes, `The topology links the group with nobody. Add it to the file, and run "slim-cp topology apply".`)
	case answer.GetUnlinked():
		notes = append(notes, "The topology links the group with nobody. Add the links that it needs:")
		peers := answer.GetCandidates()
		if len(peers) == 0 {
			peers = []string{"OTHER_GROUP"}
		}
		links = xslices.Map(peers, func(peer string) string {
			return shell.Command("slim-cp link add %s %s", line.GetGroup(), peer)
		})
	}
	if printer.Format.IsHumanReadable() { // Remarks go to standard error, so that a pipe gets only the invitation.
		heading := fmt.Sprintf("Invitation %s for group %s serves one site until %s", id, line.GetGroup(), output.NanosText(expires))
		remarks := printer.DisplayText(command.ErrOrStderr(), output.Indented(heading, notes))
		fmt.Fprint(command.ErrOrStderr(), remarks+output.Indented("", links)[1:])
	}
	return output.Print(command, text+"\n", map[string]any{
		"id": id, "group": line.GetGroup(), "invitation": text, "expires_unix_nanos": expires, "commands": links, "changed": true,
	}, id)
}

func invitationCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	invitations := func(command *cobra.Command) ([]*slimcppb.Invitation, error) {
		answer, err := c.Fetch(command, "list invitations", &slimcppb.ListInvitationsRequest{}, client.API.ListInvitations)
		return answer.GetInvitations(), err
	}
	l := newLister(c, printer)
	list := l.stateCommand("List the invitations, until a day after they have expired", func(command *cobra.Command) error {
		all, err := invitations(command)
		if err != nil {
			return err
		}
		list := output.Listing{
			DocumentKey: "invitations", Columns: "ID GROUP STATE EXPIRES REPLACES", Heading: output.CountText(len(all), "invitation"),
		}
		for _, i := range all {
			list.Add(i, i.GetId(), i.GetGroup(), i.GetState(), output.NanosText(i.GetExpiresUnixNanos()), strconv.FormatBool(i.GetReplace()))
		}
		return l.print(command, list)
	})
	open := func(command *cobra.Command, _ string) []string {
		all, _ := invitations(command)
		return xslices.Map(xslices.Filter(all, func(i *slimcppb.Invitation) bool { return i.GetState() == "OPEN" }), (*slimcppb.Invitation).GetId)
	}
	return nounCommand(&cobra.Command{Use: "invitation", Short: "The invitations that \"group invite\" has made"}, list, &cobra.Command{
		Use: "revoke ID", Short: "Close an invitation that has not been used",
		Args: cmdline.NamedArgs("ID"), ValidArgsFunction: completeArgs(open),
		RunE: func(command *cobra.Command, args []string) error {
			if _, err := hex.DecodeString(args[0]); err != nil || len(args[0]) != 12 { // The argument may be the secret invitation itself, which must not reach a log.
				return exit.UsageErrorf(`ID: accepted are the 12 digits that "slim-cp invitation list" shows`)
			}
			request := &slimcppb.RevokeInvitationRequest{Id: args[0]}
			sentence := "Invitation " + args[0] + " revoked"
			return submitAndPrint(c, printer, command, "revoke invitation", request, client.API.RevokeInvitation, sentence, args[0])
		},
	})
}
