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

// positions completes each argument by a function of its own.
func positions(each ...cobra.CompletionFunc) cobra.CompletionFunc {
	return func(command *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(each) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return each[len(args)](command, args, prefix)
	}
}

// offer completes by the names that fetch returns, which are none after an error: a message
// would land in the middle of the command line. Nodes choose their own names, and completion
// scripts expand what they get, so names that mean something to a shell are left out.
func offer(command *cobra.Command, prefix string, fetch func() []string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(command.Context(), completionTimeout)
	defer cancel()
	command.SetContext(ctx)
	names := keep(fetch(), func(name string) bool {
		return strings.HasPrefix(name, prefix) && name == printable(name) && strings.IndexAny(name, "-:=_") != 0 &&
			!strings.ContainsAny(name, " !\"#$&'()*;<>?[\\]^`{|}~")
	})
	slices.SortFunc(names, compareNaturally)
	return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
}

func (t *tree) nodeNames(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return offer(command, prefix, func() []string {
		nodes, _, _ := t.fetchNodes(command, "list nodes")
		return mapped(nodes, (*controlplanepb.NodeEntry).GetId)
	})
}

func (t *tree) groupNames(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return offer(command, prefix, func() []string {
		groups, _ := t.fetchMembers(command, "list groups", domainNoun())
		return mapped(groups, (*controlplanepb.DomainEntry).GetDomainName)
	})
}

// serviceNames offers the announced names without their instance ids.
func (t *tree) serviceNames(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return offer(command, prefix, func() []string {
		names, _ := t.fetchNames(command, &slimcppb.ListNamesRequest{Prefix: prefix, Limit: maxOffered})
		return mapped(names, func(name *slimcppb.NameInfo) string {
			return name.GetName()[:max(0, strings.LastIndexByte(name.GetName(), '/'))]
		})
	})
}

func (t *tree) segmentNames(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return offer(command, prefix, func() []string {
		segments, _ := t.fetchSegments(command)
		return mapped(segments, (*controlplanepb.SegmentEntry).GetName)
	})
}

func (t *tree) replicaNames(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return offer(command, prefix, func() []string {
		answer, _ := t.clusterStatus(command, "cluster status")
		return mapped(answer.GetReplicas(), (*slimcppb.ReplicaStatus).GetName)
	})
}

func contextNames(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return offer(command, prefix, func() []string {
		file, _ := readContexts()
		return file.names()
	})
}
