package cli

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/network/dial"
)

func contextCommand(printer *output.Printer) *cobra.Command {
	use := verbCommand("use NAME", "Make a context the current one", useContext, contextNames)
	list := listCommand("List the contexts, without their passwords", func(command *cobra.Command) error {
		return listContexts(printer, command)
	})
	remove := removeCommand("NAME", "Remove a context", removeContext, contextNames)
	return nounCommand(&cobra.Command{
		Use:   "context",
		Short: "Saved addresses and credentials of clusters",
		Long: "A context holds the addresses and credentials of a cluster. Commands use the one that --context names, or else the current one.\n\n" +
			"Contexts are kept in slim-cp/contexts.yaml in the user's configuration directory (~/.config), " +
			"or in the file that " + client.ContextsVariable + " names.",
	}, addContextCommand(), use, list, remove)
}

func addContextCommand() *cobra.Command {
	var saved client.SavedContext
	add := verbCommand("add NAME", "Save a context, or replace the one of that name", func(command *cobra.Command, args []string) error {
		return addContext(command, args[0], saved)
	})
	add.Long = add.Short + ". The first context becomes the current one."
	flags := add.Flags()
	flags.StringVar(&saved.Server, client.ServerFlag, "", "`HOST:PORT` of each replica, with commas between them")
	flags.StringVarP(&saved.BasicAuth, client.BasicAuthFlag, "b", "", "credentials as `USERNAME:PASSWORD`; they are saved as plain text")
	flags.StringVar(&saved.TokenFile, client.TokenFileFlag, "", "`file` with a bearer token")
	flags.StringVar(&saved.TokenCommand, client.TokenCommandFlag, "", client.TokenCommandUsage)
	flags.StringVar(&saved.TLS.CAFile, client.CAFileFlag, "", "use TLS and trust the CAs in this `file`")
	flags.StringVar(&saved.TLS.CertFile, client.CertFileFlag, "", "use TLS with the client certificate in this `file`")
	flags.StringVar(&saved.TLS.KeyFile, client.KeyFileFlag, "", "`file` with the client certificate's key")
	flags.StringVar(&saved.TLS.ServerName, client.ServerNameFlag, "",
		"use TLS and expect this `name` in the server's certificate, instead of its host")
	flags.BoolVar(&saved.TLS.SkipVerify, client.SkipVerifyFlag, false, "use TLS without verifying the server")
	// The flag was defined just above; the only error is that it does not exist.
	_ = add.MarkFlagRequired(client.ServerFlag)
	add.MarkFlagsRequiredTogether(client.CertFileFlag, client.KeyFileFlag)
	add.MarkFlagsMutuallyExclusive(client.BasicAuthFlag, client.TokenFileFlag, client.TokenCommandFlag)
	return add
}

var validContextName = regexp.MustCompile(`^[A-Za-z0-9][\w.@-]{0,62}$`)

func checkContext(name string, saved client.SavedContext) error {
	if !validContextName.MatchString(name) {
		return exit.UsageErrorf("name %q: accepted are 1 to 63 letters, digits and . _ - @, a letter or digit first", name)
	}
	if saved.BasicAuth != "" && !strings.Contains(saved.BasicAuth, ":") {
		return exit.UsageErrorf("--%s: accepted is USERNAME:PASSWORD", client.BasicAuthFlag)
	}
	if slices.Contains([]string{saved.TokenFile, saved.TLS.CAFile, saved.TLS.CertFile, saved.TLS.KeyFile}, input.Stdin) {
		return exit.UsageErrorf("a context saves the paths of files, so it cannot name standard input")
	}
	for _, server := range client.SplitServers(saved.Server) {
		if _, _, err := dial.Parse(server); err != nil {
			return exit.UsageErrorf("--%s %q: %w", client.ServerFlag, saved.Server, err)
		}
	}
	return nil
}

func addContext(command *cobra.Command, name string, saved client.SavedContext) error {
	if err := checkContext(name, saved); err != nil {
		return err
	}
	here, err := os.Getwd()
	if err != nil {
		return fmt.Errorf("working directory: %w", err)
	}
	saved.ResolvePaths(here)
	outcome := "added"
	changed, err := client.ChangeContexts(command.Context(), func(file *client.ContextsFile) error {
		if _, found := file.Contexts[name]; found {
			outcome = "replaced"
		} else if len(file.Contexts) == 0 {
			file.Current, outcome = name, "added; it is the current one"
		}
		file.Contexts[name] = saved
		return nil
	})
	if err != nil {
		return err
	}
	return printContext(command, name, outcome, changed)
}

func useContext(command *cobra.Command, args []string) error {
	name := args[0]
	changed, err := client.ChangeContexts(command.Context(), func(file *client.ContextsFile) error {
		file.Current = name
		_, err := file.Find(name)
		return err
	})
	if err != nil {
		return err
	}
	for _, flag := range []string{client.ContextFlag, client.ServerFlag} {
		if set := client.SlimCP.EnvVariable(flag); os.Getenv(set) != "" {
			fmt.Fprintf(command.ErrOrStderr(), "Warning: %s is set, and overrides the current context\n", set)
		}
	}
	return printContext(command, name, "is the current one", changed)
}

func removeContext(command *cobra.Command, args []string) error {
	name := args[0]
	changed, err := client.ChangeContexts(command.Context(), func(file *client.ContextsFile) error {
		_, err := file.Find(name)
		delete(file.Contexts, name)
		if file.Current == name {
			file.Current = ""
		}
		return err
	})
	if err != nil {
		return err
	}
	return printContext(command, name, "removed", changed)
}

func printContext(command *cobra.Command, name, outcome string, changed bool) error {
	return output.Print(command, fmt.Sprintf("Context '%s' %s\n", name, outcome), map[string]any{"name": name, "changed": changed}, name)
}

func listContexts(printer *output.Printer, command *cobra.Command) error {
	file, err := client.ReadContexts()
	if err != nil {
		return err
	}
	list := output.Listing{
		DocumentKey: "contexts", Columns: "NAME CURRENT SERVER USER TOKEN_FILE CA_FILE CERT_FILE TOKEN_COMMAND SERVER_NAME",
		WideColumns: "USER TOKEN_FILE CA_FILE CERT_FILE TOKEN_COMMAND SERVER_NAME",
		Heading:     output.CountText(len(file.Contexts), "context"),
	}
	for _, name := range file.Names() {
		saved, mark := file.Contexts[name], ""
		if name == file.Current {
			mark = "*"
		}
		user := saved.BasicAuth[:max(strings.Index(saved.BasicAuth, ":"), 0)]
		// Show only the program of the token command: its arguments may contain a secret, and so may a
		// variable assignment before it.
		program := saved.TokenCommand
		if end := strings.IndexAny(program, " \t\n="); end >= 0 {
			program = program[:end] + " …"
		}
		servers := strings.Join(client.SplitServers(saved.Server), ", ") // The spaces let a long list wrap.
		list.Add(map[string]any{
			"name": name, "current": name == file.Current, "server": saved.Server, "user": user, "token_file": saved.TokenFile,
			"token_command": program,
			"tls": map[string]any{
				"ca_file": saved.TLS.CAFile, "cert_file": saved.TLS.CertFile, "key_file": saved.TLS.KeyFile, "insecure_skip_verify": saved.TLS.SkipVerify,
				"server_name": saved.TLS.ServerName,
			},
		}, xslices.Map([]string{
			name, mark, servers, user, saved.TokenFile, saved.TLS.CAFile, saved.TLS.CertFile, program, saved.TLS.ServerName,
		}, output.OrAbsent)...)
	}
	return printer.List(command, list, output.ListOptions{})
}
