package operator

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// completionTimeout is how long a shell waits after the tab key at most.
const completionTimeout = 3 * time.Second

// maxOffered bounds the names that are fetched for a completion.
const maxOffered = 1000

// completeFlag says how the values of a flag are completed.
func completeFlag(command *cobra.Command, flag string, complete cobra.CompletionFunc) {
	// It fails only for a flag that is not there or has its completion already.
	_ = command.RegisterFlagCompletionFunc(flag, complete)
}

// candidates returns what a word with this prefix may be. After an error it returns none: a message
// would land in the middle of the command line.
type candidates func(command *cobra.Command, prefix string) []string

// positions completes each argument by names of its own.
func positions(each ...candidates) cobra.CompletionFunc {
	return func(command *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(each) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return offer(each[len(args)])(command, args, prefix)
	}
}

// offer completes by names. Nodes choose their own, and completion scripts expand what they
// get, so names that mean something to a shell are left out.
func offer(fetch candidates) cobra.CompletionFunc {
	return func(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(command.Context(), completionTimeout)
		defer cancel()
		command.SetContext(ctx)
		found := keep(fetch(command, prefix), func(name string) bool {
			return strings.HasPrefix(name, prefix) && name == printable(name) && strings.IndexAny(name, "-:=_") != 0 &&
				!strings.ContainsAny(name, " !\"#$&'()*;<>?[\\]^`{|}~")
		})
		slices.SortFunc(found, compareNaturally)
		return slices.Compact(found), cobra.ShellCompDirectiveNoFileComp
	}
}

func (t *tree) nodeNames(command *cobra.Command, _ string) []string {
	nodes, _, _ := t.fetchNodes(command, "list nodes")
	return mapped(nodes, (*controlplanepb.NodeEntry).GetId)
}

func (t *tree) groupNames(command *cobra.Command, _ string) []string {
	groups, _ := t.fetchMembers(command, "list groups", domainNoun())
	return mapped(groups, (*controlplanepb.DomainEntry).GetDomainName)
}

// serviceNames offers the announced names without their instance ids.
func (t *tree) serviceNames(command *cobra.Command, prefix string) []string {
	names, _ := t.fetchNames(command, &slimcppb.ListNamesRequest{Prefix: prefix, Limit: maxOffered})
	return mapped(names, func(name *slimcppb.NameInfo) string {
		return name.GetName()[:max(0, strings.LastIndexByte(name.GetName(), '/'))]
	})
}

func (t *tree) segmentNames(command *cobra.Command, _ string) []string {
	segments, _ := t.fetchSegments(command)
	return mapped(segments, (*controlplanepb.SegmentEntry).GetName)
}

func (t *tree) replicaNames(command *cobra.Command, _ string) []string {
	answer, _ := t.clusterStatus(command, "cluster status")
	return mapped(answer.GetReplicas(), (*slimcppb.ReplicaStatus).GetName)
}

func contextNames(_ *cobra.Command, _ string) []string {
	file, _ := readContexts()
	return file.names()
}
