package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// completionTimeout bounds how long a shell waits for completions after the tab key.
const completionTimeout = 3 * time.Second

// maxCompletions bounds the names that are fetched for a completion.
const maxCompletions = 1000

// candidateFunc returns the shell completions of a word with the given prefix. On an error it returns
// no candidates and prints nothing, since a message would land in the middle of the command line.
type candidateFunc func(command *cobra.Command, prefix string) []string

// completeArgs returns a shell completion that uses the Nth function for the Nth argument.
func completeArgs(each ...candidateFunc) cobra.CompletionFunc {
	return func(command *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(each) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return completeWith(each[len(args)])(command, args, prefix)
	}
}

// completeWith returns a shell completion that offers the names from fetch. It omits names with shell
// metacharacters, because nodes choose their own names and completion scripts expand what they get.
func completeWith(fetch candidateFunc) cobra.CompletionFunc {
	return func(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(command.Context(), completionTimeout)
		defer cancel()
		command.SetContext(ctx)
		found := xslices.Filter(fetch(command, prefix), func(name string) bool {
			return strings.HasPrefix(name, prefix) && name == output.Printable(name) && strings.IndexAny(name, "-:=_") != 0 &&
				!strings.ContainsAny(name, " !\"#$&'()*;<>?[\\]^`{|}~")
		})
		slices.SortFunc(found, output.CompareNaturally)
		return slices.Compact(found), cobra.ShellCompDirectiveNoFileComp
	}
}

func nodeNames(c *client.Client) candidateFunc {
	return func(command *cobra.Command, _ string) []string {
		nodes, _ := fetchNodes(c, command, "list nodes")
		return xslices.Map(nodes, (*controlplanepb.NodeEntry).GetId)
	}
}

func groupNames(c *client.Client) candidateFunc {
	return func(command *cobra.Command, _ string) []string {
		groups, _ := fetchGroups(c, command, "list groups", domainNoun())
		return xslices.Map(groups, (*controlplanepb.DomainEntry).GetDomainName)
	}
}

// serviceNames returns the announced names without their instance ids, for shell completion.
func serviceNames(c *client.Client) candidateFunc {
	return func(command *cobra.Command, prefix string) []string {
		names, _ := fetchNames(c, command, &slimcppb.ListNamesRequest{Prefix: prefix, Limit: maxCompletions})
		return xslices.Map(names, func(name *slimcppb.NameInfo) string {
			return name.GetName()[:max(0, strings.LastIndexByte(name.GetName(), '/'))]
		})
	}
}

func segmentNames(c *client.Client) candidateFunc {
	return func(command *cobra.Command, _ string) []string {
		segments, _ := fetchSegments(c, command)
		return xslices.Map(segments, (*controlplanepb.SegmentEntry).GetName)
	}
}

func replicaNames(c *client.Client) candidateFunc {
	return func(command *cobra.Command, _ string) []string {
		answer, _ := clusterStatus(c, command, "cluster status")
		return xslices.Map(answer.GetReplicas(), (*slimcppb.ReplicaStatus).GetName)
	}
}

func contextNames(_ *cobra.Command, _ string) []string {
	file, _ := client.ReadContexts()
	return file.Names()
}
