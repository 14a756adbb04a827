package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/northbound/rows"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"

	"github.com/slim-cp/slim-cp/southbound/linkkey"
)

// groupCommands builds the commands that manage groups. slimctl has both "domain" and "group", one for
// each generation of upstream's RPC names: a server from before the rename supports only the older
// names.
func (t *commandTree) groupCommands() []*cobra.Command {
	group := t.groupCommand(groupNoun())
	if t.vocabulary.isSlimCP {
		group.Short = `Add a site ("group invite", "group join"), and manage the groups`
		group.AddCommand(t.forgetGroupCommand(), t.inviteCommand(), t.joinGroupCommand())
		group.AddCommand(t.evictionCommands("Group", "NAME", t.groupNames)...)
		return []*cobra.Command{group}
	}
	return []*cobra.Command{t.groupCommand(domainNoun()), group}
}

func (t *commandTree) groupCommand(word groupTermAndRPCs) *cobra.Command {
	list := listCommand("List the "+word.singular+"s and their nodes", func(command *cobra.Command) error {
		return t.listGroups(command, word)
	})
	remove := removeCommand("NAME", "Drop a "+word.singular+"'s registration secret and disconnect its nodes",
		func(command *cobra.Command, args []string) error {
			return t.removeGroup(command, word, args[0])
		}, t.groupNames)
	t.addGroupFlag(list, "only this `group`")
	t.addSortFlag(list, t.groupListing(word))
	t.addVerboseFlag(list, "list all nodes of each group")
	return nounCommand(&cobra.Command{
		Use:   word.singular,
		Short: "The " + word.singular + "s that nodes belong to",
	}, list, t.addGroupCommand(word), remove)
}

// secretFileFlag is the flag that reads a secret from a file, since everybody on the machine can see a
// command's arguments.
const secretFileFlag = "secret-file"

func (t *commandTree) addGroupCommand(word groupTermAndRPCs) *cobra.Command {
	var file string
	var keepOld duration
	var force bool
	add := verbCommand("add NAME [SECRET]", "Set the registration secret of a "+word.singular, func(command *cobra.Command, args []string) error {
		secret, err := t.readSecret(command, args[1:], file)
		if err != nil {
			return err
		}
		return t.setGroupSecret(command, word, &slimcppb.SetSecretRequest{Group: args[0], Secret: secret, KeepOldNanos: int64(keepOld), Force: force})
	}, t.groupNames)
	add.Flags().StringVar(&file, secretFileFlag, "", "read the secret from this `file` instead (\"-\": standard input), without its trailing newline")
	if t.vocabulary.isSlimCP {
		add.Flags().Var(&keepOld, "keep-old", "let the previous secret stay valid for this long, such as 24h")
		add.Flags().BoolVar(&force, "force", false, "also end a secret that nodes use, and so their sessions and links")
	}
	return add
}

// readSecret returns the secret from the argument or from the file. No error contains the secret.
func (t *commandTree) readSecret(command *cobra.Command, args []string, path string) (string, error) {
	switch {
	case len(args) > 0 && path == "":
		return args[0], nil
	case (len(args) > 0) == (path != ""):
		return "", usageErrorf("give either SECRET or --%s", secretFileFlag)
	}
	ctx, cancel := t.fileReadContext(command)
	defer cancel()
	content, err := input.ReadText(ctx, path, input.Secret)
	if err != nil {
		return "", fmt.Errorf("read secret: %w", err)
	}
	if warning := input.WhitespaceWarning(input.TrimBOMAndNewline(string(content))); warning != "" {
		warn(command, "the secret "+warning)
	}
	if !utf8.Valid(content) {
		return "", fmt.Errorf("read secret: %s is not text: save it as UTF-8", path)
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(content), "\n"), "\r"), nil
}

func (t *commandTree) setGroupSecret(command *cobra.Command, word groupTermAndRPCs, request *slimcppb.SetSecretRequest) error {
	name, secret := request.GetGroup(), request.GetSecret()
	action, text := "add "+word.singular+" "+name, fmt.Sprintf("%s '%s' added", word.capitalized, name)
	if t.vocabulary.isSlimCP { // Print "set" and not "added": the response does not show whether the group already had a secret.
		text = fmt.Sprintf("Secret of group '%s' set", name)
		return submitAndPrint(t, command, action, request, client.SetSecret, text, name)
	}
	// The response of upstream's RPC has no field for a warning, so warn of a guessable secret here.
	// The server refuses a secret that is too short.
	if len(secret) >= fsm.MinSecretBytes && linkkey.Guessable(secret) {
		warn(command, linkkey.GuessableWarning(name))
	}
	return submitAndPrint(t, command, action, &controlplanepb.AddDomainRequest{DomainName: name, Secret: secret}, word.add, text, name)
}

func (t *commandTree) removeGroup(command *cobra.Command, word groupTermAndRPCs, name string) error {
	action, text := "remove "+word.singular+" "+name, fmt.Sprintf("%s '%s' removed (all nodes disconnected)", word.capitalized, name)
	if t.vocabulary.isSlimCP {
		err := submitAndPrint(t, command, action, &slimcppb.RemoveSecretRequest{Group: name}, client.RemoveSecret, text, name)
		if err == nil && t.report.changed.Load() == nil {
			warn(command, `the replica is of an earlier version, which takes any name: check with "group list" that the group is gone`)
		}
		return err
	}
	before, err := t.fetchGroups(command, action, word)
	if err == nil {
		err = submitAndPrint(t, command, action, &controlplanepb.RemoveDomainRequest{DomainName: name}, word.remove, text, name)
	}
	if err == nil && !slices.Contains(mapSlice(before, (*controlplanepb.DomainEntry).GetDomainName), name) { // Upstream's call takes any name.
		warn(command, word.singular+" '"+printable(name)+"' was not there")
	}
	return err
}

func (t *commandTree) fetchGroups(command *cobra.Command, action string, word groupTermAndRPCs) ([]*controlplanepb.DomainEntry, error) {
	answer, err := fetch(t, command, action, &controlplanepb.ListDomainsRequest{}, word.list)
	return answer.GetDomains(), err
}

func (t *commandTree) groupListing(word groupTermAndRPCs) listing {
	list := listing{documentKey: word.singular + "s", columns: word.columnHeading + " NODES NODE_COUNT", upstreamWideColumns: "NODE_COUNT", listColumns: "NODES"}
	if t.vocabulary.isSlimCP {
		list.columns += " STATUS"
	}
	return list
}

func (t *commandTree) listGroups(command *cobra.Command, word groupTermAndRPCs) error {
	var groups []*slimcppb.GroupRow
	request := &controlplanepb.ListDomainsRequest{}
	err := t.readRows(command, "list "+word.singular+"s", func(ctx context.Context, c client) (err error) {
		groups, err = receiveAll(c.ListGroupRows(ctx, request))
		return err
	}, func(ctx context.Context, c client) error {
		answer, err := word.list(c, ctx, request)
		groups = mapSlice(answer.GetDomains(), func(entry *controlplanepb.DomainEntry) *slimcppb.GroupRow {
			return &slimcppb.GroupRow{Entry: entry, State: "UNKNOWN", NodeCount: uint32(len(entry.GetNodes()))}
		})
		return err
	})
	if err != nil {
		return err
	}
	list := t.groupListing(word)
	for _, group := range groups {
		entry := group.GetEntry()
		if t.groupFilter != "" && entry.GetDomainName() != t.groupFilter {
			continue
		}
		cells := []string{entry.GetDomainName(), t.wordsCell(entry.GetNodes(), "(no nodes connected)"), strconv.Itoa(len(entry.GetNodes()))}
		if t.vocabulary.isSlimCP {
			cells = append(cells, groupStateText(group))
		}
		list.add(t.withRow(entry, group), cells...)
	}
	list.heading = countText(len(list.items), word.singular)
	return t.print(command, list)
}

// groupStateText returns a group's state, and in parentheses what it lacks.
func groupStateText(group *slimcppb.GroupRow) string {
	var marks []string
	if group.GetState() == rows.Connected && group.GetConnectedNodes() < group.GetNodeCount() {
		marks = append(marks, fmt.Sprintf("%d of %d", group.GetConnectedNodes(), group.GetNodeCount()))
	}
	if rows.IsIsolated(group) {
		marks = append(marks, fmt.Sprintf("0 of %d links", group.GetWantedLinks()))
	}
	return withMarks(strings.ReplaceAll(group.GetState(), "_", " "), marks)
}
