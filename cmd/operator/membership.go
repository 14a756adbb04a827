package operator

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/input"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// membershipMethods are the methods about the sets that nodes belong to, in one
// generation of upstream's names.
type membershipMethods struct {
	list   method[controlplanepb.ListDomainsRequest, controlplanepb.ListDomainsResponse]
	add    method[controlplanepb.AddDomainRequest, controlplanepb.AddDomainResponse]
	remove method[controlplanepb.RemoveDomainRequest, controlplanepb.RemoveDomainResponse]
}

func groupMethods() membershipMethods {
	return membershipMethods{
		list:   client.ListGroups,
		add:    client.AddGroup,
		remove: client.RemoveGroup,
	}
}

func domainMethods() membershipMethods {
	return membershipMethods{
		list:   client.ListDomains,
		add:    client.AddDomain,
		remove: client.RemoveDomain,
	}
}

// membershipCommands returns the commands about the sets that nodes belong to.
// slimctl has two of them, for each generation of upstream's method names: a
// server from before the rename knows only the older ones.
func (t *tree) membershipCommands() []*cobra.Command {
	group := t.membershipCommand(groupNoun(), groupMethods())
	if t.vocabulary.membership == groupNoun() {
		group.AddCommand(t.forgetGroupCommand(), t.inviteCommand(), t.joinGroupCommand())
		group.AddCommand(t.evictionCommands("Group", "NAME", t.groupNames)...)
		return []*cobra.Command{group}
	}
	return []*cobra.Command{t.membershipCommand(domainNoun(), domainMethods()), group}
}

func (t *tree) membershipCommand(word noun, methods membershipMethods) *cobra.Command {
	list := listCommand("List the "+word.singular+"s and their nodes", func(command *cobra.Command) error {
		return t.listMembers(command, word, methods)
	})
	remove := removeCommand("NAME", "Drop a "+word.singular+"'s registration secret and disconnect its nodes",
		func(command *cobra.Command, args []string) error {
			return t.removeMembership(command, word, methods, args[0])
		})
	remove.ValidArgsFunction = positions(t.groupNames)
	t.addGroupFlag(list, "only this `group`")
	t.addSortFlag(list, memberListing(word))
	t.addVerboseFlag(list, "list all nodes of each group")
	return nounCommand(&cobra.Command{
		Use:   word.singular,
		Short: "The " + word.singular + "s that nodes belong to",
	}, list, t.addMembershipCommand(word, methods), remove)
}

// secretFileFlag names a file with a secret: arguments are seen by everybody on
// the machine.
const secretFileFlag = "secret-file"

func (t *tree) addMembershipCommand(word noun, methods membershipMethods) *cobra.Command {
	var file string
	var keepOld duration
	add := addCommand("NAME [SECRET]", "Set the registration secret of a "+word.singular, func(command *cobra.Command, args []string) error {
		secret, err := t.readSecret(command, args[1:], file)
		if err != nil {
			return err
		}
		return t.addMembership(command, word, methods, args[0], secret, time.Duration(keepOld))
	})
	add.Flags().StringVar(&file, secretFileFlag, "", "read the secret from this `file` instead (\"-\": standard input), without the end of its last line")
	if t.vocabulary.ownTables {
		add.Flags().Var(&keepOld, "keep-old", "let the secret before stay valid for this long, such as 24h")
	}
	add.ValidArgsFunction = positions(t.groupNames)
	return add
}

// readSecret returns the secret of the argument or the file. No error shows it.
func (t *tree) readSecret(command *cobra.Command, args []string, path string) (string, error) {
	switch {
	case len(args) > 0 && path == "":
		return args[0], nil
	case (len(args) > 0) == (path != ""):
		return "", usageErrorf("give either SECRET or --%s", secretFileFlag)
	}
	ctx, cancel := t.reading(command)
	defer cancel()
	content, err := input.ReadText(ctx, path, input.Secret)
	if err != nil {
		return "", fmt.Errorf("read secret: %w", err)
	}
	if doubt := input.DoubtAboutValue(input.Bare(string(content))); doubt != "" {
		fmt.Fprintln(command.ErrOrStderr(), "Warning: the secret "+doubt)
	}
	if !utf8.Valid(content) {
		return "", fmt.Errorf("read secret: %s is not text: save it as UTF-8", path)
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(content), "\n"), "\r"), nil
}

func (t *tree) addMembership(command *cobra.Command, word noun, methods membershipMethods, name, secret string, keepOld time.Duration) error {
	action, text := "add "+word.singular+" "+name, fmt.Sprintf("%s '%s' added", word.title, name)
	if t.vocabulary.ownTables { // the answer does not tell whether there was a secret before
		text = fmt.Sprintf("Secret of group '%s' set", name)
		answer, err := submit(t, command, action, &slimcppb.SetSecretRequest{Group: name, Secret: secret, KeepOldNanos: int64(keepOld)}, client.SetSecret)
		if status.Code(err) != codes.Unimplemented || keepOld != 0 { // An older replica has only upstream's call.
			return t.printSiteChange(command, text, name, answer, err)
		}
	}
	answer, err := submit(t, command, action, &controlplanepb.AddDomainRequest{DomainName: name, Secret: secret}, methods.add)
	if err != nil {
		return err
	}
	return t.printMessage(command, text+"\n", answer, name)
}

func (t *tree) removeMembership(command *cobra.Command, word noun, methods membershipMethods, name string) error {
	action, text := "remove "+word.singular+" "+name, fmt.Sprintf("%s '%s' removed (all nodes disconnected)", word.title, name)
	known, err := t.isMembership(command, action, methods, name)
	if err != nil {
		return err
	}
	var answer proto.Message
	var change *slimcppb.SiteChange
	if t.vocabulary.ownTables {
		change, err = submit(t, command, action, &slimcppb.RemoveSecretRequest{Group: name}, client.RemoveSecret)
		answer = change
	}
	if !t.vocabulary.ownTables || status.Code(err) == codes.Unimplemented {
		answer, err = submit(t, command, action, &controlplanepb.RemoveDomainRequest{DomainName: name}, methods.remove)
	}
	if err != nil {
		return err
	}
	if !known {
		fmt.Fprintf(command.ErrOrStderr(), "Warning: %s '%s' was not there\n", word.singular, printable(name))
	}
	return t.printMessage(command, indented(text, change.GetNotes()), answer, name)
}

// isMembership reports whether a set with that name has a node or a secret.
func (t *tree) isMembership(command *cobra.Command, action string, methods membershipMethods, name string) (bool, error) {
	entries, err := t.fetchMembers(command, action, methods)
	return slices.ContainsFunc(entries, func(entry *controlplanepb.DomainEntry) bool { return entry.GetDomainName() == name }), err
}

func (t *tree) fetchMembers(command *cobra.Command, action string, methods membershipMethods) ([]*controlplanepb.DomainEntry, error) {
	answer, err := fetch(t, command, action, &controlplanepb.ListDomainsRequest{}, methods.list)
	return answer.GetDomains(), err
}

func memberListing(word noun) listing {
	return listing{key: word.singular + "s", columns: word.heading + " NODES NODE_COUNT", upstreamWide: "NODE_COUNT", lists: "NODES"}
}

func (t *tree) listMembers(command *cobra.Command, word noun, methods membershipMethods) error {
	entries, err := t.fetchMembers(command, "list "+word.singular+"s", methods)
	if err != nil {
		return err
	}
	entries = keep(entries, func(entry *controlplanepb.DomainEntry) bool { return t.group == "" || entry.GetDomainName() == t.group })
	list := memberListing(word)
	list.heading = counted(len(entries), word.singular)
	for _, entry := range entries {
		nodes := entry.GetNodes()
		list.add(entry, entry.GetDomainName(), t.wordsCell(nodes, "(no nodes connected)"), strconv.Itoa(len(nodes)))
	}
	return t.print(command, list)
}
