package cli

import (
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// Dialect selects the terms and flags of a program: slim-cp's or slimctl's.
type Dialect int

const (
	// SlimCP is our own dialect: groups, -o for the output format.
	SlimCP Dialect = iota
	// Slimctl is the dialect of the upstream tool: domains, -o for the origin,
	// a configuration file and a token file of its own.
	Slimctl
)

// groupTermAndRPCs has the spellings of one term for a group of nodes, "group" or "domain", and the upstream
// RPCs that use this term.
type groupTermAndRPCs struct {
	singular, capitalized, columnHeading, pluralHeading string

	list   unaryMethod[controlplanepb.ListDomainsRequest, controlplanepb.ListDomainsResponse]
	add    unaryMethod[controlplanepb.AddDomainRequest, controlplanepb.AddDomainResponse]
	remove unaryMethod[controlplanepb.RemoveDomainRequest, controlplanepb.RemoveDomainResponse]
}

// vocabulary has the terms, flags and hints that differ between the dialects.
type vocabulary struct {
	groupNoun groupTermAndRPCs

	originFlag, originShorthand string
	targetFlag                  string
	outputShorthand             string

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
	// isSlimCP is true for slim-cp, whose tables show more in their headings, empty cells and statuses
	// than upstream's do.
	isSlimCP bool
}

func (d Dialect) vocabulary() vocabulary {
	if d == Slimctl {
		return vocabulary{
			groupNoun:         domainNoun(),
			originFlag:        "origin-node-id",
			originShorthand:   "o",
			targetFlag:        "target-node-id",
			environmentPrefix: "SLIMCTL_COMMON_OPTS_",
			userAgent:         "slimctl",
			configVariable:    "SLIMCTL_CONFIG",
			credentialsHint:   "give --basic-auth-creds, an auth block in the configuration file, or a valid token in ~/.slimctl/token",
			tlsHint:           "see --" + caFileFlag,
		}
	}
	return vocabulary{
		groupNoun:         groupNoun(),
		originFlag:        "origin",
		targetFlag:        "target",
		outputShorthand:   "o",
		environmentPrefix: "SLIM_CP_",
		userAgent:         "slim-cp",
		credentialsHint:   "give --basic-auth-creds or --token-file",
		tlsHint:           "use a context, as with SLIM_CP_CONTEXTS_FILE=operators/admin/contexts.yaml in a generated directory, or see --" + caFileFlag,
		isSlimCP:          true,
	}
}

func groupNoun() groupTermAndRPCs {
	return groupTermAndRPCs{singular: "group", capitalized: "Group", columnHeading: "GROUP", pluralHeading: "GROUPS", list: client.ListGroups, add: client.AddGroup, remove: client.RemoveGroup}
}
func domainNoun() groupTermAndRPCs {
	return groupTermAndRPCs{singular: "domain", capitalized: "Domain", columnHeading: "DOMAIN", pluralHeading: "DOMAINS", list: client.ListDomains, add: client.AddDomain, remove: client.RemoveDomain}
}
