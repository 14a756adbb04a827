package diagnose

import (
	"maps"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const helpPage = "docs/troubleshooting.md"

// These are the sections of the help page.
const (
	helpMessages  = "messages-do-not-arrive"
	helpStall     = "messages-stall"
	helpTenant    = "a-tenant-is-refused"
	helpUnguarded = "a-link-is-not-guarded"
	helpSite      = "a-site-is-down-or-cut-off"
	helpHub       = "a-hub-is-down"
	helpHeldDown  = "a-hub-is-held-down"
	helpUnreached = "a-site-reaches-only-one-replica"
	helpSingle    = "one-machine-is-a-single-point-of-failure"
	helpService   = "a-service-is-lost"
	helpRoutes    = "routes-are-overdue"
	helpPeers     = "restart-a-group-of-static-peers"
	helpUnlinked  = "two-groups-are-not-linked"
	helpLink      = "a-link-fails"
	helpRefused   = "a-node-is-refused"
	helpWrite     = "a-sidecar-cannot-write"
	helpDuplicate = "two-processes-have-one-id"
	helpLimit     = "a-limit-is-reached"
	helpReplica   = "a-replica-is-down"
	helpNotReady  = "a-replica-is-not-ready"
	helpExpiry    = "a-certificate-expires"
	helpOthers    = "reasons"
)

// row describes a reason.
type row struct {
	// impact is the worst that a finding has in status. Its check may lower it.
	impact Impact
	// blocks says that its findings keep the fleet from being converged, unless their check knows better.
	blocks bool
	// followsOutage says that such findings are to be expected while a group has no connected node.
	followsOutage   bool
	section, remedy string
}

var reasons = map[slimcppb.Reason]row{
	slimcppb.Reason_REASON_NODE_DISCONNECTED: {
		impact: Unknown, blocks: true, followsOutage: true, section: helpSite,
		remedy: `check that the node runs and reaches a replica, or run "slim-cp node forget"`,
	},
	slimcppb.Reason_REASON_NODE_SILENT: {
		impact: Unknown, blocks: true, section: helpRoutes,
		remedy: "read the node's log, and restart the node if this lasts",
	},
	slimcppb.Reason_REASON_NODE_LEAVING: {
		blocks: true, section: helpOthers,
		remedy: "wait until its stream has ended",
	},
	slimcppb.Reason_REASON_NODE_GONE: {
		followsOutage: true, section: helpSite,
		remedy: `restart the node, or run "slim-cp node forget" if it is gone for good`,
	},
	slimcppb.Reason_REASON_NODE_DRAINED: {
		section: helpOthers,
		remedy:  `run "slim-cp node undrain" when the work on it is done`,
	},
	slimcppb.Reason_REASON_NODE_ASIDE: {
		blocks: true, section: helpOthers,
		remedy: "wait: a hub steps back by itself when it has its links and routes",
	},
	slimcppb.Reason_REASON_HUB_HELD_DOWN: {
		section: helpHeldDown,
		remedy:  `mend the cause; "slim-cp node undrain" or a clean restart ends the hold`,
	},
	slimcppb.Reason_REASON_REPLICAS_UNREACHED: {
		section: helpUnreached,
		remedy:  "let the site reach every replica, before the one that it reaches stops",
	},
	slimcppb.Reason_REASON_NODE_HUNG: {
		impact: Loss, section: helpLink,
		remedy: "give the endpoint a certificate that the node trusts, and both the same tls_version",
	},
	slimcppb.Reason_REASON_NODE_REFUSED: {
		section: helpRefused,
		remedy:  "correct its credentials, then restart the node unless it has a sidecar",
	},
	slimcppb.Reason_REASON_NODE_HELD_BACK: {
		section: helpLimit,
		remedy:  "raise the limit, or fix the replica's means to verify nodes",
	},
	slimcppb.Reason_REASON_CREDENTIALS_OUTDATED: {
		section: helpRefused,
		remedy:  "give the node its group's current credentials before any replica restarts",
	},
	slimcppb.Reason_REASON_OLD_SECRET: {
		section: helpRefused,
		remedy:  "give the node its group's new secret",
	},
	slimcppb.Reason_REASON_SIDECAR_CANNOT_WRITE: {
		section: helpWrite,
		remedy:  "free space or correct the permissions at that site, and keep its group's old secret until then",
	},
	slimcppb.Reason_REASON_DUPLICATE_NODE_ID: {
		impact: Loss, section: helpDuplicate,
		remedy: "stop one of the two processes, or give it another node_id",
	},
	slimcppb.Reason_REASON_SIBLING_ROUTES: {
		impact: Loss, blocks: true, section: helpPeers,
		remedy: "at a site of pods, delete the node's pod; elsewhere, gracefully restart the nodes of the group, lowest id first" + checkConnectionAge,
	},

	slimcppb.Reason_REASON_GROUP_DISCONNECTED: {
		impact: Loss, followsOutage: true, section: helpSite,
		remedy: `check that the group's nodes run and reach a replica, or "slim-cp group forget" a closed site`,
	},
	slimcppb.Reason_REASON_GROUP_SILENT: {
		impact: Loss, blocks: true, section: helpUnlinked,
		remedy: "read the logs of the group's nodes, and restart them if this lasts",
	},
	slimcppb.Reason_REASON_GROUP_CASE_MISMATCH: {
		section: helpUnlinked,
		remedy:  "spell the group as its nodes do",
	},
	slimcppb.Reason_REASON_SINGLE_POINT_OF_FAILURE: {
		section: helpSingle,
		remedy:  "give those groups a second way, such as another hub",
	},
	slimcppb.Reason_REASON_TEMPLATE_FAILED: {
		impact: Unknown, section: helpUnlinked,
		remedy: `correct segments-template, and run "slim-cp topology apply"`,
	},
	slimcppb.Reason_REASON_ENDPOINT_MISSING: {
		impact: Loss, blocks: true, section: helpUnlinked,
		remedy: "set metadata.external_endpoint on a node's server in one of the two groups",
	},
	slimcppb.Reason_REASON_ENDPOINT_MALFORMED: {
		section: helpUnlinked,
		remedy:  "correct metadata.external_endpoint, and restart the node",
	},
	slimcppb.Reason_REASON_ENDPOINT_SHARED: {
		section: helpUnlinked,
		remedy:  "give each group an endpoint of its own, unless a proxy tells them apart",
	},
	slimcppb.Reason_REASON_HOSTS_OVERLAP: {
		section: helpUnlinked,
		remedy:  "give each group a host name of its own, which is not below that of another",
	},
	slimcppb.Reason_REASON_ENDPOINT_LOCAL: {
		section: helpUnlinked,
		remedy:  "set metadata.external_endpoint to an address that other sites can dial",
	},

	slimcppb.Reason_REASON_LINK_PENDING: {
		impact: Loss, blocks: true, followsOutage: true, section: helpUnlinked,
		remedy: "wait; if this lasts, read the log of the node that dials",
	},
	slimcppb.Reason_REASON_LINK_UNCLAIMED: {
		impact: Loss, blocks: true, followsOutage: true, section: helpUnlinked,
		remedy: "wait; if this lasts, check that the endpoint leads to a node of that group",
	},
	slimcppb.Reason_REASON_LINK_DISPUTED: {
		blocks: true, section: helpUnlinked,
		remedy: "wait until the node that dials has said which end it has",
	},
	slimcppb.Reason_REASON_LINK_FAILED: {
		impact: Loss, blocks: true, followsOutage: true, section: helpLink,
		remedy: "check the endpoint, the firewall and the certificates; the node's log has the error",
	},
	slimcppb.Reason_REASON_LINK_END_GONE: {
		impact: Loss, followsOutage: true, section: helpSite,
		remedy: "start the node again; a peer takes the link by itself",
	},
	slimcppb.Reason_REASON_LINK_UNSTABLE: {
		impact: Unknown, section: helpLink,
		remedy: "lengthen the keepalives on a slow line; otherwise look for what ends connections",
	},

	slimcppb.Reason_REASON_MESSAGES_STALLED: {
		impact: Unknown, section: helpStall,
		remedy: "restart the application that hangs at that site, or send it less",
	},

	slimcppb.Reason_REASON_TENANT_REFUSED: {
		section: helpTenant,
		remedy:  "if the tenant is meant to do that, change the rules or its segments",
	},
	slimcppb.Reason_REASON_LINK_UNGUARDED: {
		impact: Unknown, section: helpUnguarded,
		remedy: "let a sidecar of 0.6.0 or later accept the hub's links, with mTLS",
	},

	slimcppb.Reason_REASON_ROUTE_PENDING: {
		impact: Unknown, blocks: true, followsOutage: true, section: helpRoutes,
		remedy: "wait; if this lasts, read the node's log and restart it",
	},
	slimcppb.Reason_REASON_REMOVAL_PENDING: {
		impact: Unknown, blocks: true, followsOutage: true, section: helpRoutes,
		remedy: "wait; if this lasts, read the node's log and restart it",
	},
	slimcppb.Reason_REASON_ROUTE_FAILED: {
		impact: Loss, blocks: true, section: helpRoutes,
		remedy: "read the node's log; slim-cp keeps trying",
	},
	slimcppb.Reason_REASON_ROUTE_STALE: {
		impact: Loss, section: helpMessages,
		remedy: "wait until the link is made anew or, after a restore, until all nodes have been read",
	},
	slimcppb.Reason_REASON_PATH_TOO_LONG: {
		impact: Loss, section: helpMessages,
		remedy: "link the groups more directly",
	},
	slimcppb.Reason_REASON_NO_PATH: {
		impact: Unknown, section: helpMessages,
		remedy: "put both groups into one segment, and check the groups and links between them",
	},
	slimcppb.Reason_REASON_SERVICE_LOST: {
		impact: Unknown, followsOutage: true, section: helpService,
		remedy: `restart the node or start another instance; "slim-cp node forget" accepts the loss`,
	},
	slimcppb.Reason_REASON_NAME_REFUSED: {
		section: helpMessages,
		remedy:  "stop the application, or add its group to the rule's announce",
	},
	slimcppb.Reason_REASON_RULES_UNPROTECTED: {
		section: helpOthers,
		remedy:  `correct the fleet configuration, and run "slim-cp topology apply"`,
	},
	slimcppb.Reason_REASON_LIMIT_REACHED: {
		impact: Loss, section: helpLimit,
		remedy: "raise the limit, unless an application leaks names",
	},
	slimcppb.Reason_REASON_REPLICA_NOTE: {
		section: helpOthers,
		remedy:  `do what the note says; "slim-cp cluster status" shows which replicas are well`,
	},

	// Only the command that asks can find this.
	slimcppb.Reason_REASON_CALLER_CERTIFICATE: {
		section: helpExpiry,
		remedy:  "renew it, or ask the administrator who issues the certificates",
	},

	// Only a trace has these. They are no fault unless somebody needs that way.
	slimcppb.Reason_REASON_NOT_IN_TOPOLOGY: {
		section: helpUnlinked,
		remedy:  "add the link to the topology, if the two groups need one",
	},
	slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED: {
		section: helpMessages,
		remedy:  "check that the application runs, and that its node is connected",
	},
	slimcppb.Reason_REASON_NAME_NOT_EXPORTED: {
		section: helpMessages,
		remedy:  "change the rule, if the group is meant to reach the name",
	},
	slimcppb.Reason_REASON_PEER_MISSING: {
		section: helpPeers,
		remedy:  "list the nodes of the group under peers in each node's file, and restart them",
	},

	// Only the status of the cluster has these. It asks the replicas, and needs no view.
	slimcppb.Reason_REASON_REPLICA_UNREACHABLE: {section: helpReplica},
	slimcppb.Reason_REASON_REPLICA_STOPPING:    {section: helpReplica},
	slimcppb.Reason_REASON_REPLICA_CORRUPT:     {section: helpNotReady},
	slimcppb.Reason_REASON_REPLICA_DISK_FAILED: {section: helpNotReady},
	slimcppb.Reason_REASON_REPLICA_UNHEALTHY:   {section: helpNotReady},
}

// Describe returns the worst impact that a reason has in status, and its section of the help page.
func Describe(reason slimcppb.Reason) (worst Impact, section string) {
	return reasons[reason].impact, reasons[reason].section
}

// RiskReasons returns the reasons that can put messages at risk, in order.
func RiskReasons() []slimcppb.Reason {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(reasons)), func(reason slimcppb.Reason) bool { return reasons[reason].impact == None })
}
