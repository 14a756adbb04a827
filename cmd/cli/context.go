package cli

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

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
			"Contexts are kept in slim-cp/contexts.yaml in the user's configuration directory (~/.config), or in the file that " + contextsVariable + " names.",
	}, addContextCommand(), use, list, remove)
}

func addContextCommand() *cobra.Command {
	var saved savedContext
	add := verbCommand("add NAME", "Save a context, or replace the one of that name", func(command *cobra.Command, args []string) error {
		return addContext(command, args[0], saved)
	})
	add.Long = add.Short + ". The first context becomes the current one."
	flags := add.Flags()
	flags.StringVar(&saved.Server, serverFlag, "", "`HOST:PORT` of each replica, with commas between them")
	flags.StringVarP(&saved.BasicAuth, basicAuthFlag, "b", "", "credentials as `USERNAME:PASSWORD`; they are saved as plain text")
	flags.StringVar(&saved.TokenFile, tokenFileFlag, "", "`file` with a bearer token")
	flags.StringVar(&saved.TokenCommand, tokenCommandFlag, "", tokenCommandUsage)
	flags.StringVar(&saved.TLS.CAFile, caFileFlag, "", "use TLS and trust the CAs in this `file`")
	flags.StringVar(&saved.TLS.CertFile, certFileFlag, "", "use TLS with the client certificate in this `file`")
	flags.StringVar(&saved.TLS.KeyFile, keyFileFlag, "", "`file` with the client certificate's key")
	flags.StringVar(&saved.TLS.ServerName, serverNameFlag, "", "use TLS and expect this `name` in the server's certificate, instead of its host")
	flags.BoolVar(&saved.TLS.SkipVerify, skipVerifyFlag, false, "use TLS without verifying the server")
	// The flag was defined just above; the only error is that it does not exist.
	_ = add.MarkFlagRequired(serverFlag)
	add.MarkFlagsRequiredTogether(certFileFlag, keyFileFlag)
	add.MarkFlagsMutuallyExclusive(basicAuthFlag, tokenFileFlag, tokenCommandFlag)
	return add
}

var validContextName = regexp.MustCompile(`^[A-Za-z0-9][\w.@-]{0,62}$`)

func checkContext(name string, saved savedContext) error {
	if !validContextName.MatchString(name) {
		return exit.UsageErrorf("name %q: accepted are 1 to 63 letters, digits and . _ - @, a letter or digit first", name)
	}
	if saved.BasicAuth != "" && !strings.Contains(saved.BasicAuth, ":") {
		return exit.UsageErrorf("--%s: accepted is USERNAME:PASSWORD", basicAuthFlag)
	}
	if slices.Contains([]string{saved.TokenFile, saved.TLS.CAFile, saved.TLS.CertFile, saved.TLS.KeyFile}, input.Stdin) {
		return exit.UsageErrorf("a context saves the paths of files, so it cannot name standard input")
	}
	for _, server := range splitServers(saved.Server) {
		if _, _, err := dial.Parse(server); err != nil {
			return exit.UsageErrorf("--%s %q: %w", serverFlag, saved.Server, err)
		}
	}
	return nil
}

func addContext(command *cobra.Command, name string, saved savedContext) error {
	if err := checkContext(name, saved); err != nil {
		return err
	}
	here, err := os.Getwd()
	if err != nil {
		return fmt.Errorf("working directory: %w", err)
	}
	saved.resolvePaths(here)
	outcome := "added"
	changed, err := changeContexts(command.Context(), func(file *contextsFile) error {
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
	changed, err := changeContexts(command.Context(), func(file *contextsFile) error {
		file.Current = name
		_, err := file.find(name)
		return err
	})
	if err != nil {
		return err
	}
	for _, flag := range []string{contextFlag, serverFlag} {
		if set := slimCPProgram.EnvVariable(flag); os.Getenv(set) != "" {
			fmt.Fprintf(command.ErrOrStderr(), "Warning: %s is set, and overrides the current context\n", set)
		}
	}
	return printContext(command, name, "is the current one", changed)
}

func removeContext(command *cobra.Command, args []string) error {
	name := args[0]
	changed, err := changeContexts(command.Context(), func(file *contextsFile) error {
		_, err := file.find(name)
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
	file, err := readContexts()
	if err != nil {
		return err
	}
	list := output.Listing{
		DocumentKey: "contexts", Columns: "NAME CURRENT SERVER USER TOKEN_FILE CA_FILE CERT_FILE TOKEN_COMMAND SERVER_NAME",
		WideColumns: "USER TOKEN_FILE CA_FILE CERT_FILE TOKEN_COMMAND SERVER_NAME",
		Heading:     output.CountText(len(file.Contexts), "context"),
	}
	for _, name := range file.names() {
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
		servers := strings.Join(splitServers(saved.Server), ", ") // The spaces let a long list wrap.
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
