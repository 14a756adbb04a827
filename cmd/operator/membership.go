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

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/internal/linkkey"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// membershipCommands returns the commands about the sets that nodes belong to.
// slimctl has two of them, for each generation of upstream's method names: a
// server from before the rename knows only the older ones.
func (t *tree) membershipCommands() []*cobra.Command {
	group := t.membershipCommand(groupNoun())
	if t.vocabulary.ownTables {
		group.Short = `Add a site ("group invite", "group join"), and manage the groups`
		group.AddCommand(t.forgetGroupCommand(), t.inviteCommand(), t.joinGroupCommand())
		group.AddCommand(t.evictionCommands("Group", "NAME", t.groupNames)...)
		return []*cobra.Command{group}
	}
	return []*cobra.Command{t.membershipCommand(domainNoun()), group}
}

func (t *tree) membershipCommand(word noun) *cobra.Command {
	list := listCommand("List the "+word.singular+"s and their nodes", func(command *cobra.Command) error {
		return t.listMembers(command, word)
	})
	remove := removeCommand("NAME", "Drop a "+word.singular+"'s registration secret and disconnect its nodes",
		func(command *cobra.Command, args []string) error {
			return t.removeMembership(command, word, args[0])
		}, t.groupNames)
	t.addGroupFlag(list, "only this `group`")
	t.addSortFlag(list, memberListing(word))
	t.addVerboseFlag(list, "list all nodes of each group")
	return nounCommand(&cobra.Command{
		Use:   word.singular,
		Short: "The " + word.singular + "s that nodes belong to",
	}, list, t.addMembershipCommand(word), remove)
}

// secretFileFlag names a file with a secret: arguments are seen by everybody on
// the machine.
const secretFileFlag = "secret-file"

func (t *tree) addMembershipCommand(word noun) *cobra.Command {
	var file string
	var keepOld duration
	add := verbCommand("add NAME [SECRET]", "Set the registration secret of a "+word.singular, func(command *cobra.Command, args []string) error {
		secret, err := t.readSecret(command, args[1:], file)
		if err != nil {
			return err
		}
		return t.addMembership(command, word, args[0], secret, time.Duration(keepOld))
	}, t.groupNames)
	add.Flags().StringVar(&file, secretFileFlag, "", "read the secret from this `file` instead (\"-\": standard input), without its trailing newline")
	if t.vocabulary.ownTables {
		add.Flags().Var(&keepOld, "keep-old", "let the previous secret stay valid for this long, such as 24h")
	}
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
		warn(command, "the secret "+doubt)
	}
	if !utf8.Valid(content) {
		return "", fmt.Errorf("read secret: %s is not text: save it as UTF-8", path)
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(content), "\n"), "\r"), nil
}

func (t *tree) addMembership(command *cobra.Command, word noun, name, secret string, keepOld time.Duration) error {
	action, text := "add "+word.singular+" "+name, fmt.Sprintf("%s '%s' added", word.title, name)
	if t.vocabulary.ownTables { // the answer does not tell whether there was a secret before
		text = fmt.Sprintf("Secret of group '%s' set", name)
		err := commit(t, command, action, &slimcppb.SetSecretRequest{Group: name, Secret: secret, KeepOldNanos: int64(keepOld)}, client.SetSecret, text, name)
		if status.Code(err) != codes.Unimplemented || keepOld != 0 { // An older replica has only upstream's call.
			return err
		}
	}
	// The answer to upstream's call has no room for a warning. A secret that is too short gets an error.
	if len(secret) >= fsm.MinSecretBytes && linkkey.Guessable(secret) {
		warn(command, linkkey.GuessableText(name))
	}
	return commit(t, command, action, &controlplanepb.AddDomainRequest{DomainName: name, Secret: secret}, word.add, text, name)
}

func (t *tree) removeMembership(command *cobra.Command, word noun, name string) error {
	action, text := "remove "+word.singular+" "+name, fmt.Sprintf("%s '%s' removed (all nodes disconnected)", word.title, name)
	before, err := t.fetchMembers(command, action, word)
	if err != nil {
		return err
	}
	if t.vocabulary.ownTables {
		err = commit(t, command, action, &slimcppb.RemoveSecretRequest{Group: name}, client.RemoveSecret, text, name)
	}
	if !t.vocabulary.ownTables || status.Code(err) == codes.Unimplemented {
		err = commit(t, command, action, &controlplanepb.RemoveDomainRequest{DomainName: name}, word.remove, text, name)
	}
	if err == nil && !slices.Contains(mapped(before, (*controlplanepb.DomainEntry).GetDomainName), name) { // It had neither a node nor a secret.
		warn(command, word.singular+" '"+printable(name)+"' was not there")
	}
	return err
}

func (t *tree) fetchMembers(command *cobra.Command, action string, word noun) ([]*controlplanepb.DomainEntry, error) {
	answer, err := fetch(t, command, action, &controlplanepb.ListDomainsRequest{}, word.list)
	return answer.GetDomains(), err
}

func memberListing(word noun) listing {
	return listing{key: word.singular + "s", columns: word.heading + " NODES NODE_COUNT", upstreamWide: "NODE_COUNT", lists: "NODES"}
}

func (t *tree) listMembers(command *cobra.Command, word noun) error {
	entries, err := t.fetchMembers(command, "list "+word.singular+"s", word)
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
