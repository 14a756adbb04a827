package operator

import (
	"encoding/base64"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"
)

// defaultTimeout is used where neither flag, environment nor file gives one.
const defaultTimeout = 15 * time.Second

// The flags that say which control plane to ask and how.
const (
	configFlag     = "config"
	contextFlag    = "context"
	basicAuthFlag  = "basic-auth-creds"
	tokenFileFlag  = "token-file"
	serverFlag     = "server"
	timeoutFlag    = "timeout"
	skipVerifyFlag = "tls.insecure_skip_verify"
	caFileFlag     = "tls.ca_file"
	certFileFlag   = "tls.cert_file"
	keyFileFlag    = "tls.key_file"
)

// connectionFlags holds the values of the flags above.
type connectionFlags struct {
	config, server, timeout   string
	context                   string
	basicAuth, tokenFile      string
	skipVerify                bool
	caFile, certFile, keyFile string

	// places says by flag where its value came from.
	places map[string]string
	// contextTLS: the context asks for TLS, whatever the values above say.
	contextTLS bool
	// contexts reads their file once: "context use" must not move a running watch.
	contexts func() (contextsFile, error)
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
		flags.StringVar(&c.context, contextFlag, "", usage(contextFlag, "`name` of the context to use instead of the current one"))
	}
	flags.StringVar(&c.server, serverFlag, "", withDefault(serverFlag, "control plane to ask: `HOST:PORT`, http://HOST:PORT, https://HOST:PORT or unix:///PATH; of several, with commas between them, the first that is available", defaultServer))
	flags.StringVar(&c.timeout, timeoutFlag, "", withDefault(timeoutFlag, "`limit` for connecting and the whole answer, like 30s or 1m",
		limitText(defaultTimeout)+" if the command names no other"))
	flags.BoolVar(&c.skipVerify, skipVerifyFlag, false, usage(skipVerifyFlag, "use TLS without verifying the server"))
	flags.StringVar(&c.caFile, caFileFlag, "", usage(caFileFlag, "use TLS and trust the certificate authorities in this `file`"))
	flags.StringVar(&c.certFile, certFileFlag, "", usage(certFileFlag, "use TLS with the client certificate in this `file`"))
	flags.StringVar(&c.keyFile, keyFileFlag, "", usage(keyFileFlag, "`file` with the client certificate's key"))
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
		basicAuthFlag: &c.basicAuth, tokenFileFlag: &c.tokenFile,
		skipVerifyFlag: &skipVerify, caFileFlag: &c.caFile, certFileFlag: &c.certFile, keyFileFlag: &c.keyFile,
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
func (c *connectionFlags) resolve(flags *pflag.FlagSet, v vocabulary, defaultServer string) ([]endpoint, error) {
	if c.contexts == nil {
		c.contexts = sync.OnceValues(readContexts)
	}
	c = new(*c) // a command may connect again, and finds the flags as they were given
	if err := c.applyEnvironment(flags, v); err != nil {
		return nil, err
	}
	var file clientFile
	var err error
	if v.configVariable != "" {
		file, err = findClientFile(c.config)
	} else {
		err = c.applyContext()
	}
	if err != nil {
		return nil, err
	}
	common := endpoint{userAgent: v.userAgent, timeoutGiven: c.timeout != ""}
	if common.timeout, err = c.resolveTimeout(file); err != nil {
		return nil, err
	}
	if common.authorization, err = c.resolveAuthorization(file, v); err != nil {
		return nil, err
	}
	return c.resolveServers(common, file, defaultServer)
}

// resolveServers adds the addresses and the TLS settings. A scheme decides whether it
// is TLS. Without one, a TLS flag means TLS, and so does an endpoint in the file
// unless the file says insecure; an endpoint from elsewhere is plain text unless the
// file has TLS settings.
func (c *connectionFlags) resolveServers(common endpoint, file clientFile, defaultServer string) ([]endpoint, error) {
	text, source, fromFile := defaultServer, "default server", false
	switch {
	case c.server != "":
		text, source = c.server, c.places[serverFlag]
	case file.Endpoint != "":
		text, source, fromFile = file.Endpoint, file.path+": endpoint", true
	}
	security, err := c.overlayTLS(file.TLS)
	if err != nil {
		return nil, err
	}
	given := c.contextTLS || c.skipVerify || c.caFile != "" || c.certFile != ""
	byDefault := given || !file.TLS.Insecure && (fromFile || file.TLS != tlsSettings{})
	var resolved []endpoint
	for each := range strings.SplitSeq(text, ",") {
		server := common
		server.unnamed = c.server == "" && !fromFile
		var s scheme
		if server.address, s, err = parseEndpoint(strings.TrimSpace(each)); err != nil {
			return nil, usageErrorf("%s %q: %w", source, text, err)
		}
		if s == schemeTLS || s == schemeNone && byDefault {
			if server.tls, err = security.clientConfig(); err != nil {
				return nil, err
			}
		}
		resolved = append(resolved, server)
	}
	return resolved, nil
}

// overlayTLS puts the flags over the file's settings.
func (c *connectionFlags) overlayTLS(security tlsSettings) (tlsSettings, error) {
	if (c.certFile == "") != (c.keyFile == "") {
		return security, usageErrorf("--%s and --%s: give both or none", certFileFlag, keyFileFlag)
	}
	if c.skipVerify {
		security.InsecureSkipVerify = true
	}
	if c.caFile != "" {
		security.CAFile, security.CASource = c.caFile, caSource{}
	}
	if c.certFile != "" {
		security.CertFile, security.KeyFile, security.Source = c.certFile, c.keyFile, keyPairSource{}
	}
	return security, nil
}

func (c *connectionFlags) resolveTimeout(file clientFile) (time.Duration, error) {
	if c.timeout != "" {
		limit, err := parseDuration(c.timeout)
		if err != nil || limit <= 0 {
			return 0, usageErrorf("%s %q: accepted are positive durations like 15s, 1m or 1m30s", c.places[timeoutFlag], c.timeout)
		}
		return limit, nil
	}
	if file.requestTimeout > 0 {
		return file.requestTimeout, nil
	}
	return defaultTimeout, nil
}

// resolveAuthorization returns the header's value: from the flag, else from the
// file, else the token that a login left behind.
func (c *connectionFlags) resolveAuthorization(file clientFile, v vocabulary) (string, error) {
	if c.basicAuth != "" && c.tokenFile != "" {
		return "", usageErrorf("%s and %s: give one of them", c.places[basicAuthFlag], c.places[tokenFileFlag])
	}
	if c.tokenFile != "" {
		return bearerAuthorization(c.tokenFile)
	}
	if c.basicAuth != "" {
		username, password, found := strings.Cut(c.basicAuth, ":")
		if !found {
			// The value may be a password: it is not repeated.
			return "", usageErrorf("%s: accepted is USERNAME:PASSWORD", c.places[basicAuthFlag])
		}
		return basicAuthorization(username, password), nil
	}
	if v.configVariable == "" {
		return "", nil
	}
	return file.authorization()
}

func basicAuthorization(username, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(username+":"+password))
}

func bearerAuthorization(path string) (string, error) {
	token, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read token: %w", err)
	}
	return "Bearer " + strings.TrimSpace(string(token)), nil
}
