package operator

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// duration is a flag that also takes days and weeks, as files do.
type duration time.Duration

func (d *duration) String() string { return time.Duration(*d).String() }
func (d *duration) Type() string   { return "duration" }

// Set implements pflag.Value.
func (d *duration) Set(text string) error {
	length, err := parseDuration(text)
	*d = duration(length)
	return err
}

// printSiteChange prints the answer of a change with its notes, unless there is an error.
func (t *tree) printSiteChange(command *cobra.Command, heading, name string, answer *slimcppb.SiteChange, err error) error {
	if err != nil {
		return err
	}
	return t.printMessage(command, indented(heading, answer.GetNotes()), answer, name)
}

// evictionCommands returns "evict" and "allow", for the title Node or Group.
func (t *tree) evictionCommands(title, argument string, known cobra.CompletionFunc) []*cobra.Command {
	word, force := strings.ToLower(title), false
	whom := func(name string) (group, id string) {
		if word == "group" {
			return name, ""
		}
		return "", name
	}
	evict := &cobra.Command{
		Use: "evict " + argument, Short: "Take a " + word + "'s links, routes and names away, and keep it out",
		Args: exactly(argument), ValidArgsFunction: positions(known),
		RunE: func(command *cobra.Command, args []string) error {
			group, id := whom(args[0])
			answer, err := submit(t, command, "evict "+word, &slimcppb.EvictRequest{Group: group, NodeId: id, Force: force}, client.Evict)
			return t.printSiteChange(command, title+" "+args[0]+" evicted", args[0], answer, err)
		},
	}
	evict.Flags().BoolVar(&force, "force", false, "also if the cluster does not know the "+word)
	evicted := func(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return offer(command, prefix, func() []string {
			evictions, _ := t.fetchEvictions(command)
			return mapped(keep(evictions, func(e *slimcppb.Eviction) bool { return (e.GetNodeId() == "") == (word == "group") }), evicteeName)
		})
	}
	return []*cobra.Command{evict, {
		Use: "allow " + argument, Short: "Let an evicted " + word + " register again",
		Args: exactly(argument), ValidArgsFunction: positions(evicted),
		RunE: func(command *cobra.Command, args []string) error {
			group, id := whom(args[0])
			answer, err := submit(t, command, "allow "+word, &slimcppb.AllowRequest{Group: group, NodeId: id}, client.Allow)
			return t.printSiteChange(command, title+" "+args[0]+" allowed", args[0], answer, err)
		},
	}}
}

func evicteeName(eviction *slimcppb.Eviction) string {
	return cmp.Or(eviction.GetNodeId(), eviction.GetGroup())
}

func (t *tree) fetchEvictions(command *cobra.Command) (evictions []*slimcppb.Eviction, err error) {
	err = t.read(command, "list evictions", func(ctx context.Context, connection *grpc.ClientConn) error {
		stream, err := newClient(connection).ListEvictions(ctx, &slimcppb.ListEvictionsRequest{})
		if err == nil {
			evictions, err = collect(stream)
		}
		return err
	})
	return evictions, err
}

func (t *tree) evictionCommand() *cobra.Command {
	list := listCommand("List the nodes and groups that are kept out", func(command *cobra.Command) error {
		evictions, err := t.fetchEvictions(command)
		if err != nil {
			return err
		}
		list := listing{key: "evictions", columns: "NAME SINCE UNTIL", heading: counted(len(evictions), "eviction")}
		for _, eviction := range evictions {
			until := "group allow"
			if eviction.GetNodeId() != "" {
				until = "node allow"
			} else if eviction.GetUntilSecret() {
				until = "a new secret"
			}
			list.add(eviction, evicteeName(eviction), nanosText(eviction.GetTimeUnixNanos()), until)
		}
		return t.print(command, list)
	})
	return nounCommand(&cobra.Command{Use: "eviction", Short: "Nodes and groups that are kept out"}, list)
}
