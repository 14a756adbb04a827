package client

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/internal/network/dial"
)

// defaultTimeout is the timeout of a command if no flag, environment variable or file sets one.
const defaultTimeout = 15 * time.Second

// endlessTimeout replaces a timeout of 0s, which means no limit in upstream's slimctl.
const endlessTimeout = 365 * 24 * time.Hour

// The names of the connection flags, which select the control plane and how to reach it.
const (
	ConfigFlag       = "config"
	ContextFlag      = "context"
	BasicAuthFlag    = "basic-auth-creds"
	TokenFileFlag    = "token-file"
	TokenCommandFlag = "token-command"
	ServerFlag       = "server"
	TimeoutFlag      = "timeout"
	SkipVerifyFlag   = "tls.insecure_skip_verify"
	CAFileFlag       = "tls.ca_file"
	CertFileFlag     = "tls.cert_file"
	KeyFileFlag      = "tls.key_file"
	ServerNameFlag   = "tls.server_name"
)

// TokenCommandUsage is the help text of --token-command.
const TokenCommandUsage = "a shell `command` that prints a bearer token, or an ExecCredential as kubelogin does"

// connectionFlags has the values of the flags that select the control plane and how to reach it.
type connectionFlags struct {
	// contextServers are the servers of the context that applies, also if a flag names another.
	contextServers              string
	configFile, server, timeout string
	context                     string
	basicAuth, tokenFile        string
	tokenCommand                string
	skipVerify                  bool
	caFile, certFile, keyFile   string
	serverName                  string

	// sources maps a flag's name to where its value came from: the command line, the environment or a context.
	sources map[string]string
	// savedContextUsesTLS is true if the saved context turns TLS on (by insecure_skip_verify), even if flags
	// override all of its TLS settings.
	savedContextUsesTLS bool
	// loadContexts reads the contexts file only once, so that "context use" cannot switch a running
	// watch to another cluster.
	loadContexts func() (ContextsFile, error)
	// tokenProgram runs --token-command. It is nil if the caller needs only the server's address, so
	// that the user is not asked to log in.
	tokenProgram *tokenProgram
}

func (c *connectionFlags) define(flags *pflag.FlagSet, program Program, defaultServer string) {
	if program.configVariable != "" {
		flags.StringVar(&c.configFile, ConfigFlag, "",
			"client configuration file (environment "+program.configVariable+"; else $HOME/.slimctl/config.yaml, else ./config.yaml, if it exists)")
	}
	usage := func(flag, text string) string { return text + " (environment " + program.EnvVariable(flag) + ")" }
	withDefault := func(flag, text, value string) string {
		return text + " (default " + value + "; environment " + program.EnvVariable(flag) + ")"
	}
	flags.StringVarP(&c.basicAuth, BasicAuthFlag, "b", "", usage(BasicAuthFlag, "credentials as `USERNAME:PASSWORD`"))
	if program.configVariable == "" { // slimctl gets its token through its configuration file instead.
		flags.StringVar(&c.tokenFile, TokenFileFlag, "", usage(TokenFileFlag, "`file` with a bearer token"))
		flags.StringVar(&c.tokenCommand, TokenCommandFlag, "", usage(TokenCommandFlag, TokenCommandUsage))
		flags.StringVar(&c.context, ContextFlag, "", usage(ContextFlag, "`name` of the context to use instead of the current one"))
	}
	flags.StringVar(&c.server, ServerFlag, "", withDefault(ServerFlag,
		"control plane to ask: `HOST:PORT`, http://HOST:PORT, https://HOST:PORT or unix:///PATH; "+
			"of several, with commas between them, the first that is available", defaultServer))
	flags.StringVar(&c.timeout, TimeoutFlag, "", withDefault(TimeoutFlag, "`limit` for connecting and the whole answer, like 30s or 1m",
		timeoutText(defaultTimeout)+" if the command names no other"))
	flags.BoolVar(&c.skipVerify, SkipVerifyFlag, false, usage(SkipVerifyFlag, "use TLS without verifying the server"))
	flags.StringVar(&c.caFile, CAFileFlag, "", usage(CAFileFlag, "use TLS and trust the CAs in this `file`"))
	flags.StringVar(&c.certFile, CertFileFlag, "", usage(CertFileFlag, "use TLS with the client certificate in this `file`"))
	flags.StringVar(&c.keyFile, KeyFileFlag, "", usage(KeyFileFlag, "`file` with the client certificate's key"))
	flags.StringVar(&c.serverName, ServerNameFlag, "",
		usage(ServerNameFlag, "use TLS and expect this `name` in the server's certificate, instead of its host"))
}

// OwnAddressAnnotation marks a command that finds its server's address by itself, as "group join" does
// in its invitation. Of the connection flags, such a command uses only the timeout.
const OwnAddressAnnotation = "own-address"

// HideUnusedConnectionFlags hides all connection flags but the timeout in the help of the subcommands
// that have OwnAddressAnnotation. These commands still accept the flags, since scripts may pass them to
// every command.
func HideUnusedConnectionFlags(noun *cobra.Command) {
	for _, command := range noun.Commands() {
		if _, own := command.Annotations[OwnAddressAnnotation]; !own {
			continue
		}
		noun.PersistentFlags().VisitAll(func(flag *pflag.Flag) {
			if flag.Name != TimeoutFlag {
				hidden := *flag // Hide a copy, so that the noun's other commands still show the flag.
				hidden.Hidden = true
				command.Flags().AddFlag(&hidden)
			}
		})
	}
}

// applyEnvironment fills in each flag that was not given on the command line from its environment
// variable. An empty variable counts as unset.
func (c *connectionFlags) applyEnvironment(flags *pflag.FlagSet, program Program) (err error) {
	c.sources = make(map[string]string)
	skipVerify := strconv.FormatBool(c.skipVerify)
	for name, to := range map[string]*string{
		ConfigFlag: &c.configFile, ContextFlag: &c.context, ServerFlag: &c.server, TimeoutFlag: &c.timeout,
		BasicAuthFlag: &c.basicAuth, TokenFileFlag: &c.tokenFile, TokenCommandFlag: &c.tokenCommand,
		SkipVerifyFlag: &skipVerify, CAFileFlag: &c.caFile, CertFileFlag: &c.certFile, KeyFileFlag: &c.keyFile,
		ServerNameFlag: &c.serverName,
	} {
		switch flag, value := flags.Lookup(name), os.Getenv(program.EnvVariable(name)); {
		case flag == nil:
		case flag.Changed:
			c.sources[name] = "--" + name
		case value != "":
			*to, c.sources[name] = value, "environment "+program.EnvVariable(name)
		}
	}
	if c.skipVerify, err = strconv.ParseBool(skipVerify); err != nil {
		return exit.UsageErrorf("%s=%q: accepted are true and false", c.sources[SkipVerifyFlag], skipVerify)
	}
	return nil
}

// resolve builds the endpoints from the command line, the environment, the client file or context, and
// the defaults, in this order of precedence. It returns at least one endpoint.
func (c *connectionFlags) resolve(ctx context.Context, flags *pflag.FlagSet, program Program, defaultServer string) ([]Endpoint, error) {
	if c.loadContexts == nil {
		c.loadContexts = sync.OnceValues(ReadContexts)
	}
	c = new(*c) // Work on a copy: a command may connect again, and needs the flags as they were given.
	if err := c.applyEnvironment(flags, program); err != nil {
		return nil, err
	}
	ctx, cancel := c.fileReadContext(ctx)
	defer cancel()
	var file dial.ClientFile
	var err error
	if program.configVariable != "" {
		file, err = dial.ReadClientFile(ctx, c.configFile)
	} else {
		err = c.applyContext()
		contexts, _ := c.loadContexts() // The error matters only if a context is used, and applyContext then returns it.
		file.Warnings = contexts.warnings
	}
	if err != nil {
		return nil, err
	}
	common := Endpoint{timeoutGiven: c.timeout != "", warnings: file.Warnings, contextServers: c.contextServers}
	common.UserAgent, common.Headers = program.userAgent, file.Headers
	if common.timeout, err = c.resolveTimeout(file, program); err != nil {
		return nil, err
	}
	if common.Authorization, err = c.resolveAuthorization(ctx, file, program); err != nil {
		return nil, err
	}
	if common.Authorization == "Bearer " {
		common.warnings = append(slices.Clip(common.warnings), "the file of the token is empty")
	}
	if common.Authority, err = dial.Authority(file.Origin); err != nil {
		return nil, fmt.Errorf("%s: %w", file.Path, err)
	}
	return c.resolveServers(ctx, common, file, defaultServer)
}

// fileReadContext returns the context.Context for reading files. It ends after the timeout, if one is
// given, so that reading from a pipe cannot block forever.
func (c *connectionFlags) fileReadContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if limit, err := cmdline.ParseDuration(c.timeout); err == nil && limit > 0 {
		return context.WithTimeout(ctx, limit)
	}
	return context.WithCancel(ctx)
}

// FileReadContext returns the context.Context in which a command reads its input file before it connects.
func (c *Client) FileReadContext(command *cobra.Command) (context.Context, context.CancelFunc) {
	given := c.flags
	_ = given.applyEnvironment(command.Flags(), c.program) // The error is reported when the command connects.
	return given.fileReadContext(command.Context())
}

// TrustedCAFile returns the CA file with which the command verifies the replicas, or "" if it has none.
func (c *Client) TrustedCAFile(command *cobra.Command) (string, error) {
	given := c.flags
	given.loadContexts = ReadContexts
	if err := given.applyEnvironment(command.Flags(), c.program); err != nil {
		return "", err
	}
	if err := given.applyContext(); err != nil {
		return "", err
	}
	return given.caFile, nil
}

// resolveServers returns a copy of common for each server, with its address and TLS settings. A scheme
// in the address decides whether TLS is used. Without a scheme, any TLS flag turns TLS on. So does an
// endpoint from the client file, unless the file sets insecure. An endpoint from elsewhere uses plain
// text unless the file has TLS settings.
func (c *connectionFlags) resolveServers(
	ctx context.Context, common Endpoint, file dial.ClientFile, defaultServer string,
) ([]Endpoint, error) {
	text, source, fromFile := defaultServer, "default server", false
	switch {
	case c.server != "":
		text, source = c.server, c.sources[ServerFlag]
	case file.Endpoint != "":
		text, source, fromFile = file.Endpoint, file.Path+": endpoint", true
	}
	security, err := c.overlayTLS(file.TLS)
	if err != nil {
		return nil, err
	}
	given := c.savedContextUsesTLS || c.skipVerify || c.caFile != "" || c.certFile != "" || c.serverName != ""
	common.ServerName = cmp.Or(c.serverName, file.ServerName)
	byDefault := given || !file.TLS.Insecure && (fromFile || file.TLS != dial.TLSSettings{})
	var resolved []Endpoint
	for each := range strings.SplitSeq(text, ",") {
		server := common
		server.isDefault = c.server == "" && !fromFile
		var s dial.Scheme
		if server.Address, s, err = dial.Parse(strings.TrimSpace(each)); err != nil {
			return nil, exit.UsageErrorf("%s %q: %w", source, text, err)
		}
		if s == dial.SchemeTLS || s == dial.SchemeNone && byDefault {
			if server.TLS, err = security.Config(ctx, &server.warnings); err != nil {
				return nil, err
			}
		}
		if server.Proxy, err = file.Proxy.ProxyFor(ctx, server.Endpoint, &server.warnings); err != nil {
			return nil, fmt.Errorf("%s: %w", file.Path, err)
		}
		resolved = append(resolved, server)
	}
	return resolved, nil
}

// overlayTLS returns the client file's TLS settings, overridden by the flags.
func (c *connectionFlags) overlayTLS(security dial.TLSSettings) (dial.TLSSettings, error) {
	if (c.certFile == "") != (c.keyFile == "") {
		return security, exit.UsageErrorf("--%s and --%s: give both or none", CertFileFlag, KeyFileFlag)
	}
	if c.skipVerify {
		security.InsecureSkipVerify = true
	}
	if c.caFile != "" {
		security.CAFile, security.CASource = c.caFile, dial.CASource{}
	}
	if c.certFile != "" {
		security.CertFile, security.KeyFile, security.Source = c.certFile, c.keyFile, dial.KeyPairSource{}
	}
	return security, nil
}

func (c *connectionFlags) resolveTimeout(file dial.ClientFile, program Program) (time.Duration, error) {
	if c.timeout != "" {
		limit, err := cmdline.ParseDuration(c.timeout)
		if err == nil && limit == 0 && program.configVariable != "" {
			return endlessTimeout, nil
		}
		if err != nil || limit <= 0 {
			return 0, exit.UsageErrorf("%s %q: accepted are positive durations like 15s, 1m or 1m30s", c.sources[TimeoutFlag], c.timeout)
		}
		return limit, nil
	}
	if file.Timeout > 0 {
		return file.Timeout, nil
	}
	return defaultTimeout, nil
}

// resolveAuthorization returns the value of the authorization header: from the flags, else from the
// client file, else from the token that a login has saved.
func (c *connectionFlags) resolveAuthorization(ctx context.Context, file dial.ClientFile, program Program) (string, error) {
	if c.basicAuth != "" && c.tokenFile != "" {
		return "", exit.UsageErrorf("%s and %s: give one of them", c.sources[BasicAuthFlag], c.sources[TokenFileFlag])
	}
	if c.tokenCommand != "" && c.tokenProgram != nil {
		if c.basicAuth+c.tokenFile != "" {
			other := cmp.Or(c.sources[BasicAuthFlag], c.sources[TokenFileFlag])
			return "", exit.UsageErrorf("%s and %s: give one of them", other, c.sources[TokenCommandFlag])
		}
		header, err := c.tokenProgram.authorization(ctx, c.tokenCommand)
		if err != nil {
			return "", fmt.Errorf("%s: %w", c.sources[TokenCommandFlag], err)
		}
		return header, nil
	}
	if c.tokenFile != "" {
		return dial.BearerAuthHeader(ctx, c.tokenFile)
	}
	if c.basicAuth != "" {
		username, password, found := strings.Cut(c.basicAuth, ":")
		if !found {
			// The value may be a password, so the error does not show it.
			return "", exit.UsageErrorf("%s: accepted is USERNAME:PASSWORD", c.sources[BasicAuthFlag])
		}
		return dial.BasicAuthHeader(username, password), nil
	}
	if program.configVariable == "" {
		return "", nil
	}
	return file.Authorization(ctx)
}
