package operator

import (
	"strings"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// Dialect is the set of words and flags that a program speaks.
type Dialect int

const (
	// SlimCP is our own dialect: groups, -o for the output format.
	SlimCP Dialect = iota
	// Slimctl is the dialect of the upstream tool: domains, -o for the origin,
	// a configuration file and a token file of its own.
	Slimctl
)

// noun is what a command calls the sets that nodes belong to, with the methods about them in that
// generation of upstream's names.
type noun struct {
	singular, title, heading, plural string

	list   method[controlplanepb.ListDomainsRequest, controlplanepb.ListDomainsResponse]
	add    method[controlplanepb.AddDomainRequest, controlplanepb.AddDomainResponse]
	remove method[controlplanepb.RemoveDomainRequest, controlplanepb.RemoveDomainResponse]
}

// vocabulary is what differs between the dialects.
type vocabulary struct {
	membership noun

	originFlag, originShorthand string
	targetFlag                  string
	outputShorthand             string

	environmentPrefix string
	// userAgent tells the control plane which words to answer in.
	userAgent string
	// configVariable names the client file in the environment. Empty: the
	// program has no client file. slim-cp must have none, for its config.yaml is
	// the server's.
	configVariable  string
	credentialsHint string
	// tlsHint says how to give a command the settings for TLS.
	tlsHint string
	// ownTables: headings, gaps and statuses say more than those of upstream's tables.
	ownTables bool
}

func (d Dialect) vocabulary() vocabulary {
	if d == Slimctl {
		return vocabulary{
			membership:        domainNoun(),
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
		membership:        groupNoun(),
		originFlag:        "origin",
		targetFlag:        "target",
		outputShorthand:   "o",
		environmentPrefix: "SLIM_CP_",
		userAgent:         "slim-cp",
		credentialsHint:   "give --basic-auth-creds or --token-file",
		tlsHint:           "use a context, as with SLIM_CP_CONTEXTS_FILE=operators/admin/contexts.yaml in a generated directory, or see --" + caFileFlag,
		ownTables:         true,
	}
}

// groupWords translate what a replica says with upstream's words, since other clients expect those.
var groupWords = strings.NewReplacer("domain_a and domain_b", "the groups", "domain_name", "the group's name", "domain '", "group '", "a domain cannot", "a group cannot")

// say puts a replica's text into the program's words.
func (v vocabulary) say(text string) string {
	if !v.ownTables {
		return text
	}
	return groupWords.Replace(text)
}

func groupNoun() noun {
	return noun{singular: "group", title: "Group", heading: "GROUP", plural: "GROUPS", list: client.ListGroups, add: client.AddGroup, remove: client.RemoveGroup}
}
func domainNoun() noun {
	return noun{singular: "domain", title: "Domain", heading: "DOMAIN", plural: "DOMAINS", list: client.ListDomains, add: client.AddDomain, remove: client.RemoveDomain}
}
