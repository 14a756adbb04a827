package cli

import (
	"cmp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// duration is a flag value that also accepts days and weeks, as configuration files do.
type duration time.Duration

func (d *duration) String() string { return time.Duration(*d).String() }
func (d *duration) Type() string   { return "duration" }

// Set implements pflag.Value.
func (d *duration) Set(text string) error {
	length, err := cmdline.ParseDuration(text)
	*d = duration(length)
	return err
}

// evictionCommands builds the subcommands "evict" and "allow" for nodes or for groups. title is "Node"
// or "Group".
func evictionCommands(c *client.Client, printer *output.Printer, title, argument string, known candidateFunc) []*cobra.Command {
	word, force := strings.ToLower(title), false
	whom := func(name string) (group, id string) {
		if word == "group" {
			return name, ""
		}
		return "", name
	}
	evict := verbCommand("evict "+argument, "Take a "+word+"'s links, routes and names away, and keep it out", func(command *cobra.Command, args []string) error {
		group, id := whom(args[0])
		request := &slimcppb.EvictRequest{Group: group, NodeId: id, Force: force}
		return submitAndPrint(c, printer, command, "evict "+word, request, client.API.Evict, title+" "+args[0]+" evicted", args[0])
	}, known)
	evict.Flags().BoolVar(&force, "force", false, "also if the cluster does not know the "+word+", or a restart would forget the eviction")
	evicted := func(command *cobra.Command, _ string) []string {
		evictions, _ := fetchEvictions(c, command)
		ofThisKind := xslices.Filter(evictions, func(e *slimcppb.Eviction) bool { return (e.GetNodeId() == "") == (word == "group") })
		return xslices.Map(ofThisKind, evicteeName)
	}
	allow := verbCommand("allow "+argument, "Let an evicted "+word+" register again", func(command *cobra.Command, args []string) error {
		group, id := whom(args[0])
		request := &slimcppb.AllowRequest{Group: group, NodeId: id}
		return submitAndPrint(c, printer, command, "allow "+word, request, client.API.Allow, title+" "+args[0]+" allowed", args[0])
	}, evicted)
	return []*cobra.Command{evict, allow}
}

func evicteeName(eviction *slimcppb.Eviction) string {
	return cmp.Or(eviction.GetNodeId(), eviction.GetGroup())
}

func fetchEvictions(c *client.Client, command *cobra.Command) ([]*slimcppb.Eviction, error) {
	return c.FetchAll(command, "list evictions", &slimcppb.ListEvictionsRequest{}, client.API.ListEvictions)
}

func evictionCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	l := newLister(c, printer)
	list := l.stateCommand("List the nodes and groups that are kept out", func(command *cobra.Command) error {
		evictions, err := fetchEvictions(c, command)
		if err != nil {
			return err
		}
		list := output.Listing{DocumentKey: "evictions", Columns: "NAME SINCE UNTIL", Heading: output.CountText(len(evictions), "eviction")}
		for _, eviction := range evictions {
			until := "group allow"
			if eviction.GetNodeId() != "" {
				until = "node allow"
			} else if eviction.GetUntilSecret() {
				until = "a new secret"
			}
			entry := output.Extend(eviction, map[string]any{"until": until})
			list.Add(entry, evicteeName(eviction), output.NanosText(eviction.GetTimeUnixNanos()), until)
		}
		return l.print(command, list)
	})
	return nounCommand(&cobra.Command{Use: "eviction", Short: "Nodes and groups that are kept out"}, list)
}
