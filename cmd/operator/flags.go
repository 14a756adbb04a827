package operator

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

	"github.com/slim-cp/slim-cp/internal/dial"
	"github.com/slim-cp/slim-cp/internal/input"
)

// defaultTimeout is used where neither flag, environment nor file gives one.
const defaultTimeout = 15 * time.Second

// endlessTimeout stands for 0s, by which upstream's slimctl waits without a limit.
const endlessTimeout = 365 * 24 * time.Hour

// The flags that say which control plane to ask and how.
const (
	configFlag       = "config"
	contextFlag      = "context"
	basicAuthFlag    = "basic-auth-creds"
	tokenFileFlag    = "token-file"
	tokenCommandFlag = "token-command"
	serverFlag       = "server"
	timeoutFlag      = "timeout"
	skipVerifyFlag   = "tls.insecure_skip_verify"
	caFileFlag       = "tls.ca_file"
	certFileFlag     = "tls.cert_file"
	keyFileFlag      = "tls.key_file"
	serverNameFlag   = "tls.server_name"
)

const tokenCommandUsage = "a shell `command` that prints a bearer token, or an ExecCredential as kubelogin does"

// connectionFlags holds the values of the flags above.
type connectionFlags struct {
	config, server, timeout   string
	context                   string
	basicAuth, tokenFile      string
	tokenCommand              string
	skipVerify                bool
	caFile, certFile, keyFile string
	serverName                string

	// places says by flag where its value came from.
	places map[string]string
	// contextTLS: the context asks for TLS, whatever the values above say.
	contextTLS bool
	// contexts reads their file once: "context use" must not move a running watch.
	contexts func() (contextsFile, error)
	// program is nil where only the address is wanted: nobody should have to log in for that.
	program *tokenProgram
}

func (c *connectionFlags) define(flags *pflag.FlagSet, v vocabulary, defaultServer string) {
	if v.configVariable != "" {
		flags.StringVar(&c.config, configFlag, "", "client configuration file (environment "+v.configVariable+"; else $HOME/.slimctl/config.yaml, else ./config.yaml, if it exists)")
	}
	usage := func(flag, text string) string { return text + " (environment " + variable(v, flag) + ")" }
	withDefault := func(flag, text, value string) string {
		return text + " (default " + value + "; environment " + variable(v, flag) + ")"
	}
	flags.StringVarP(&c.basicAuth, basicAuthFlag, "b", "", usage(basicAuthFlag, "credentials as `USERNAME:PASSWORD`"))
	if v.configVariable == "" { // where there is a configuration file, that names the token
		flags.StringVar(&c.tokenFile, tokenFileFlag, "", usage(tokenFileFlag, "`file` with a bearer token"))
		flags.StringVar(&c.tokenCommand, tokenCommandFlag, "", usage(tokenCommandFlag, tokenCommandUsage))
		flags.StringVar(&c.context, contextFlag, "", usage(contextFlag, "`name` of the context to use instead of the current one"))
	}
	flags.StringVar(&c.server, serverFlag, "", withDefault(serverFlag, "control plane to ask: `HOST:PORT`, http://HOST:PORT, https://HOST:PORT or unix:///PATH; of several, with commas between them, the first that is available", defaultServer))
	flags.StringVar(&c.timeout, timeoutFlag, "", withDefault(timeoutFlag, "`limit` for connecting and the whole answer, like 30s or 1m",
		limitText(defaultTimeout)+" if the command names no other"))
	flags.BoolVar(&c.skipVerify, skipVerifyFlag, false, usage(skipVerifyFlag, "use TLS without verifying the server"))
	flags.StringVar(&c.caFile, caFileFlag, "", usage(caFileFlag, "use TLS and trust the CAs in this `file`"))
	flags.StringVar(&c.certFile, certFileFlag, "", usage(certFileFlag, "use TLS with the client certificate in this `file`"))
	flags.StringVar(&c.keyFile, keyFileFlag, "", usage(keyFileFlag, "`file` with the client certificate's key"))
	flags.StringVar(&c.serverName, serverNameFlag, "", usage(serverNameFlag, "use TLS and expect this `name` in the server's certificate, instead of its host"))
}

// ownAddress is the annotation of a command that knows by itself whom to ask, as "group join" does
// from its invitation. Of the connection flags such a command uses only the timeout.
const ownAddress = "own-address"

// hideUnusedConnectionFlags takes these flags out of the help of a noun's commands that have their
// own address. The commands still accept the flags, since scripts may pass them to every command.
func hideUnusedConnectionFlags(noun *cobra.Command) {
	for _, command := range noun.Commands() {
		if _, own := command.Annotations[ownAddress]; !own {
			continue
		}
		noun.PersistentFlags().VisitAll(func(flag *pflag.Flag) {
			if flag.Name != timeoutFlag {
				hidden := *flag // The noun's other commands go on showing the original.
				hidden.Hidden = true
				command.Flags().AddFlag(&hidden)
			}
		})
	}
}

// variable names the environment variable of a flag.
func variable(v vocabulary, flag string) string {
	if flag == configFlag {
		return v.configVariable
	}
	return v.environmentPrefix + strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(flag))
}

// applyEnvironment sets the values that were not given on the command line and
// have a variable. An empty variable counts as none.
func (c *connectionFlags) applyEnvironment(flags *pflag.FlagSet, v vocabulary) (err error) {
	c.places = make(map[string]string)
	skipVerify := strconv.FormatBool(c.skipVerify)
	for name, to := range map[string]*string{
		configFlag: &c.config, contextFlag: &c.context, serverFlag: &c.server, timeoutFlag: &c.timeout,
		basicAuthFlag: &c.basicAuth, tokenFileFlag: &c.tokenFile, tokenCommandFlag: &c.tokenCommand,
		skipVerifyFlag: &skipVerify, caFileFlag: &c.caFile, certFileFlag: &c.certFile, keyFileFlag: &c.keyFile,
		serverNameFlag: &c.serverName,
	} {
		switch flag, value := flags.Lookup(name), os.Getenv(variable(v, name)); {
		case flag == nil:
		case flag.Changed:
			c.places[name] = "--" + name
		case value != "":
			*to, c.places[name] = value, "environment "+variable(v, name)
		}
	}
	if c.skipVerify, err = strconv.ParseBool(skipVerify); err != nil {
		return usageErrorf("%s=%q: accepted are true and false", c.places[skipVerifyFlag], skipVerify)
	}
	return nil
}

// resolve makes endpoints out of command line, environment, client file or context, and
// defaults, in this order of precedence. There is one at least.
func (c *connectionFlags) resolve(ctx context.Context, flags *pflag.FlagSet, v vocabulary, defaultServer string) ([]endpoint, error) {
	if c.contexts == nil {
		c.contexts = sync.OnceValues(readContexts)
	}
	c = new(*c) // a command may connect again, and finds the flags as they were given
	if err := c.applyEnvironment(flags, v); err != nil {
		return nil, err
	}
	ctx, cancel := c.reading(ctx)
	defer cancel()
	var file dial.ClientFile
	var err error
	if v.configVariable != "" {
		file, err = dial.ReadClientFile(ctx, c.config)
	} else {
		err = c.applyContext()
		contexts, _ := c.contexts() // The error counts only if a context is used.
		file.Warnings = contexts.doubts
	}
	if err != nil {
		return nil, err
	}
	common := endpoint{timeoutGiven: c.timeout != "", doubts: file.Warnings}
	common.UserAgent, common.Headers = v.userAgent, file.Headers
	if common.timeout, err = c.resolveTimeout(file, v); err != nil {
		return nil, err
	}
	if common.Authorization, err = c.resolveAuthorization(ctx, file, v); err != nil {
		return nil, err
	}
	if common.Authorization == "Bearer " {
		common.doubts = append(slices.Clip(common.doubts), "the file of the token is empty")
	}
	if common.Authority, err = dial.Authority(file.Origin); err != nil {
		return nil, fmt.Errorf("%s: %w", file.Path, err)
	}
	return c.resolveServers(ctx, common, file, defaultServer)
}

// reading returns the context in which files are read: a timeout that is given also ends the
// wait for a pipe.
func (c *connectionFlags) reading(ctx context.Context) (context.Context, context.CancelFunc) {
	if limit, err := parseDuration(c.timeout); err == nil && limit > 0 {
		return context.WithTimeout(ctx, limit)
	}
	return context.WithCancel(ctx)
}

// reading returns the context in which a command reads its file before it connects.
func (t *tree) reading(command *cobra.Command) (context.Context, context.CancelFunc) {
	given := t.connection
	_ = given.applyEnvironment(command.Flags(), t.vocabulary) // Connecting reports the error.
	return given.reading(command.Context())
}

// resolveServers adds the addresses and the TLS settings. A scheme decides whether it
// is TLS. Without one, a TLS flag means TLS, and so does an endpoint in the file
// unless the file says insecure; an endpoint from elsewhere is plain text unless the
// file has TLS settings.
func (c *connectionFlags) resolveServers(ctx context.Context, common endpoint, file dial.ClientFile, defaultServer string) ([]endpoint, error) {
	text, source, fromFile := defaultServer, "default server", false
	switch {
	case c.server != "":
		text, source = c.server, c.places[serverFlag]
	case file.Endpoint != "":
		text, source, fromFile = file.Endpoint, file.Path+": endpoint", true
	}
	security, err := c.overlayTLS(file.TLS)
	if err != nil {
		return nil, err
	}
	given := c.contextTLS || c.skipVerify || c.caFile != "" || c.certFile != "" || c.serverName != ""
	common.ServerName = cmp.Or(c.serverName, file.ServerName)
	byDefault := given || !file.TLS.Insecure && (fromFile || file.TLS != dial.TLSSettings{})
	var resolved []endpoint
	for each := range strings.SplitSeq(text, ",") {
		server := common
		server.unnamed = c.server == "" && !fromFile
		var s dial.Scheme
		if server.Address, s, err = dial.Parse(strings.TrimSpace(each)); err != nil {
			return nil, usageErrorf("%s %q: %w", source, text, err)
		}
		if s == dial.SchemeTLS || s == dial.SchemeNone && byDefault {
			if server.TLS, err = security.Config(ctx, &server.doubts); err != nil {
				return nil, err
			}
		}
		if server.Proxy, err = file.Proxy.For(ctx, server.Endpoint, &server.doubts); err != nil {
			return nil, fmt.Errorf("%s: %w", file.Path, err)
		}
		resolved = append(resolved, server)
	}
	return resolved, nil
}

// overlayTLS puts the flags over the file's settings.
func (c *connectionFlags) overlayTLS(security dial.TLSSettings) (dial.TLSSettings, error) {
	if (c.certFile == "") != (c.keyFile == "") {
		return security, usageErrorf("--%s and --%s: give both or none", certFileFlag, keyFileFlag)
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

func (c *connectionFlags) resolveTimeout(file dial.ClientFile, v vocabulary) (time.Duration, error) {
	if c.timeout != "" {
		limit, err := parseDuration(c.timeout)
		if err == nil && limit == 0 && v.configVariable != "" {
			return endlessTimeout, nil
		}
		if err != nil || limit <= 0 {
			return 0, usageErrorf("%s %q: accepted are positive durations like 15s, 1m or 1m30s", c.places[timeoutFlag], c.timeout)
		}
		return limit, nil
	}
	if file.Timeout > 0 {
		return file.Timeout, nil
	}
	return defaultTimeout, nil
}

// resolveAuthorization returns the header's value: from the flag, else from the
// file, else the token that a login left behind.
func (c *connectionFlags) resolveAuthorization(ctx context.Context, file dial.ClientFile, v vocabulary) (string, error) {
	if c.basicAuth != "" && c.tokenFile != "" {
		return "", usageErrorf("%s and %s: give one of them", c.places[basicAuthFlag], c.places[tokenFileFlag])
	}
	if c.tokenCommand != "" && c.program != nil {
		if c.basicAuth+c.tokenFile != "" {
			return "", usageErrorf("%s and %s: give one of them", cmp.Or(c.places[basicAuthFlag], c.places[tokenFileFlag]), c.places[tokenCommandFlag])
		}
		header, err := c.program.authorization(ctx, c.tokenCommand)
		if err != nil {
			return "", fmt.Errorf("%s: %w", c.places[tokenCommandFlag], err)
		}
		return header, nil
	}
	if c.tokenFile != "" {
		return dial.Bearer(ctx, c.tokenFile)
	}
	if c.basicAuth != "" {
		username, password, found := strings.Cut(c.basicAuth, ":")
		if !found {
			// The value may be a password: it is not repeated.
			return "", usageErrorf("%s: accepted is USERNAME:PASSWORD", c.places[basicAuthFlag])
		}
		return dial.Basic(username, password), nil
	}
	if v.configVariable == "" {
		return "", nil
	}
	return file.Authorization(ctx)
}

func parseDuration(text string) (time.Duration, error) {
	length, ok := input.Duration(text)
	if !ok {
		return 0, fmt.Errorf("duration %q: accepted are texts like 15s, 200ms or 1m30s", text)
	}
	return length, nil
}
