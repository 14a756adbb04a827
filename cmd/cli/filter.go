package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// filterFlags are the filters that routes and links share.
type filterFlags struct {
	origin, target string
	all            bool
}

// filterNames are a program's names for the flags that filter by node.
type filterNames struct{ origin, originShorthand, target string }

var slimCPFilterNames = filterNames{origin: "origin", target: "target"}

func (f *filterFlags) define(command *cobra.Command, c *client.Client, names filterNames) {
	flags := command.Flags()
	flags.StringVarP(&f.origin, names.origin, names.originShorthand, "", "only those whose source is this node")
	flags.StringVarP(&f.target, names.target, "t", "", "only those whose destination is this node")
	flags.BoolVarP(&f.all, "all", "a", false, "show every status, not only applied")
	cmdline.CompleteFlag(command, names.origin, completeWith(nodeNames(c)))
	cmdline.CompleteFlag(command, names.target, completeWith(nodeNames(c)))
}

// statusesText returns "all statuses" with --all, and otherwise "applied only", for the heading of a list.
func (f *filterFlags) statusesText() string {
	if f.all {
		return "all statuses"
	}
	return "applied only"
}

// groupAsNodeError means that a filter names a group where it takes a node.
type groupAsNodeError struct{ group, node string }

func (e groupAsNodeError) Error() string {
	return fmt.Sprintf("%s is a group: name one of its nodes, such as %s", e.group, e.node)
}

// checkForRoutes is called for an empty list of routes. It fails if a filter names no known node, since a script
// must not mistake a misspelled name for a node without routes.
func (f *filterFlags) checkForRoutes(command *cobra.Command, c *client.Client) error {
	unknown, err := f.findUnknown(command, c, "list routes")
	return cmp.Or(append(unknown, err)...)
}

// checkForLinks is like checkForRoutes, but only warns of a group's name. That name is a valid filter, since the
// list shows two groups that have no link yet as a row with their names.
func (f *filterFlags) checkForLinks(command *cobra.Command, c *client.Client) error {
	unknown, err := f.findUnknown(command, c, "list links")
	for _, problem := range unknown {
		if _, isGroup := errors.AsType[groupAsNodeError](problem); !isGroup {
			return problem
		}
	}
	output.Warn(command, xslices.Map(unknown, error.Error)...)
	return err
}

// warnOfUnknown is like those checks, but only warns, since upstream's tool prints such a list like any other.
func (f *filterFlags) warnOfUnknown(command *cobra.Command, c *client.Client, action string) error {
	unknown, err := f.findUnknown(command, c, action)
	output.Warn(command, xslices.Map(unknown, error.Error)...)
	return err
}

// findUnknown returns an error for each filter that names no known node.
func (f *filterFlags) findUnknown(command *cobra.Command, c *client.Client, action string) (unknown []error, err error) {
	if f.origin == "" && f.target == "" {
		return nil, nil
	}
	nodes, err := fetchNodes(c, command, action)
	if err != nil {
		return nil, err
	}
	known, nodeOfGroup := map[string]bool{"": true, everyNode: true}, map[string]string{}
	for _, node := range nodes {
		known[node.GetId()], nodeOfGroup[node.GetDomain()] = true, node.GetId()
	}
	for _, id := range []string{f.origin, f.target} {
		switch node, isGroup := nodeOfGroup[id]; {
		case known[id]:
		case isGroup:
			unknown = append(unknown, fmt.Errorf("%s: %w", action, groupAsNodeError{id, node}))
		default:
			names := slices.Values(slices.Sorted(maps.Keys(known)))
			unknown = append(unknown, fmt.Errorf("%s: %w", action, notFound("node", id, names)))
		}
	}
	return unknown, nil
}

// hiddenCounts counts, by status, the rows that a list shows only with --all.
type hiddenCounts map[string]int

// shows reports whether a row of this status is listed, and counts it if not.
func (h hiddenCounts) shows(filter filterFlags, status string) bool {
	if filter.all || status == "APPLIED" {
		return true
	}
	h[status]++
	return false
}

// String returns the counts, as in "1 failed, 2 pending".
func (h hiddenCounts) String() string {
	return strings.Join(xslices.Map(slices.Sorted(maps.Keys(h)), func(status string) string {
		return fmt.Sprintf("%d %s", h[status], strings.ToLower(status))
	}), ", ")
}
