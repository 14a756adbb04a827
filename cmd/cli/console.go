package cli

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/consoleproxy"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/network/dial"
)

// defaultAdmin is the default of --admin: the usual admin port, on the hosts of --server.
const defaultAdmin = ":50054"

// consoleOptions are the flags of "console".
type consoleOptions struct {
	adminAddresses string
	port           uint16
	noBrowser      bool
}

func consoleCommand(c *client.Client) *cobra.Command {
	var options consoleOptions
	command := verbCommand("console", "Open the web console in a browser, with the credentials of the context",
		func(command *cobra.Command, _ []string) error { return serveConsole(c, command, options) })
	command.Annotations = map[string]string{client.NeedsPortAnnotation: ""}
	command.Long = "Serve the web console on 127.0.0.1 until Ctrl-C, and open it in a browser (environment BROWSER). " +
		"The command asks the replicas' admin listeners with the credentials of the context, so the browser needs no certificate. " +
		"If a replica fails, it asks the next. It passes on only the console's pages, and only to a browser that has the printed address. " +
		"That address holds a secret: do not share it. It needs the role reader."
	flags := command.Flags()
	flags.StringVar(&options.adminAddresses, "admin", defaultAdmin, "admin listeners to ask: `HOST:PORT`, http://HOST:PORT, https://HOST:PORT, unix:///PATH, "+
		"or :PORT on the hosts of --server; several with commas between them")
	flags.Uint16Var(&options.port, "port", 0, "`port` of 127.0.0.1 on which to serve (default: any free one)")
	flags.BoolVar(&options.noBrowser, "no-browser", false, "only print the address")
	return command
}

func serveConsole(c *client.Client, command *cobra.Command, options consoleOptions) error {
	if err := output.PrepareForSecret(command); err != nil {
		return err
	}
	replicas := consoleproxy.NewReplicas(func() ([]dial.Endpoint, error) { return adminEndpoints(c, command, options.adminAddresses) })
	ctx, cancel := c.FileReadContext(command)
	defer cancel()
	asked, err := replicas.Check(ctx)
	if errors.Is(err, consoleproxy.ErrUnavailable) && !command.Flags().Changed("admin") {
		err = fmt.Errorf("%w; if the admin listeners have other addresses, name them with --admin", err)
	}
	if err != nil {
		if servers, _ := c.Endpoints(command); len(servers) > 0 { // If there are no servers, err already explains why.
			err = fmt.Errorf("%w%s", err, servers[0].ExpiredCertificateNote())
		}
		return fmt.Errorf("open the console: %w", err)
	}
	proxy, err := consoleproxy.Listen(options.port, replicas)
	if err != nil {
		return fmt.Errorf("serve the console: %w", err)
	}
	defer proxy.Close()
	text := fmt.Sprintf("The console of %s is at\n\n  %s\n\nDo not share this address. Ctrl-C stops serving it.\n", asked, proxy.URL())
	if err := output.Print(command, text, map[string]string{"url": proxy.URL(), "admin": asked}, proxy.URL()); err != nil {
		return err
	}
	if !options.noBrowser {
		remove := consoleproxy.Launch(proxy.URL(), func(err error) {
			output.Warn(command, "open the address in a browser yourself: "+err.Error())
		})
		defer remove()
	}
	return proxy.Serve(command.Context())
}

// adminEndpoints parses a comma-separated list of admin listeners, and returns them with the
// credentials of the command's servers.
func adminEndpoints(c *client.Client, command *cobra.Command, list string) ([]dial.Endpoint, error) {
	servers, err := c.Endpoints(command)
	if err != nil {
		return nil, err
	}
	if c.DevConsoleURL() != "" && !command.Flags().Changed("admin") {
		list = strings.TrimSuffix(c.DevConsoleURL(), "/console/")
	}
	var all []dial.Endpoint
	for _, text := range client.SplitServers(list) {
		for _, server := range servers {
			admin, err := adminEndpoint(server.Endpoint, text)
			if err != nil {
				return nil, exit.UsageErrorf("--admin %q: %w", text, err)
			}
			if !slices.ContainsFunc(all, func(known dial.Endpoint) bool { return known.Address == admin.Address }) {
				all = append(all, admin)
			}
		}
	}
	return all, nil
}

// adminEndpoint returns a copy of server with the address of an admin listener. The copy keeps the
// server's TLS settings, unless a scheme in the address turns TLS on or off.
func adminEndpoint(server dial.Endpoint, text string) (dial.Endpoint, error) {
	if port, onlyPort := strings.CutPrefix(text, ":"); onlyPort {
		if dial.IsUnix(server.Address) {
			return server, fmt.Errorf("the server %s has no host: name the whole address", server.Address)
		}
		host, _, _ := net.SplitHostPort(server.Address) // The address was validated when it was parsed.
		text = net.JoinHostPort(host, port)
	}
	address, scheme, err := dial.Parse(text)
	server.Address = address
	if scheme == dial.SchemePlain {
		server.TLS = nil
	} else if scheme == dial.SchemeTLS && server.TLS == nil {
		server.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return server, err
}
