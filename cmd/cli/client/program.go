package client

import "strings"

// Program has what the clients of slim-cp and slimctl do differently: where they find their settings,
// and how they advise the user.
type Program struct {
	environmentPrefix string
	// userAgent is sent with each call. The control plane uses it to choose the dialect of its answers.
	userAgent string
	// configVariable is the environment variable that names the client's configuration file. It is
	// empty if the program has no such file. slim-cp must have none, since its config.yaml is the
	// server's.
	configVariable  string
	credentialsHint string
	// tlsHint is the advice in an error on how to give a command its TLS settings.
	tlsHint string
	// triesLocalSocket is true if a command without settings asks the replica on this machine by its socket.
	triesLocalSocket bool
	// reportsChanges is true if the client records whether its calls have changed anything.
	reportsChanges bool
}

// SlimCP is the client of slim-cp, which has saved contexts.
var SlimCP = Program{
	environmentPrefix: "SLIM_CP_",
	userAgent:         "slim-cp",
	credentialsHint:   "give --basic-auth-creds or --token-file",
	tlsHint: "use a context, as with SLIM_CP_CONTEXTS_FILE=operators/admin/contexts.yaml in a generated directory, " +
		"or see --" + CAFileFlag,
	triesLocalSocket: true,
	reportsChanges:   true,
}

// Slimctl is the client of slimctl, which has the configuration file and the token file of upstream's tool.
var Slimctl = Program{
	environmentPrefix: "SLIMCTL_COMMON_OPTS_",
	userAgent:         "slimctl",
	configVariable:    "SLIMCTL_CONFIG",
	credentialsHint:   "give --basic-auth-creds, an auth block in the configuration file, or a valid token in ~/.slimctl/token",
	tlsHint:           "see --" + CAFileFlag,
}

// EnvVariable returns the name of the environment variable for a flag.
func (p Program) EnvVariable(flag string) string {
	if flag == ConfigFlag {
		return p.configVariable
	}
	return p.environmentPrefix + strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(flag))
}
