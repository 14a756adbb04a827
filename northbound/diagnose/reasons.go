package diagnose

import (
	"maps"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const helpPage = "docs/troubleshooting.md"

// These are the section anchors of docs/troubleshooting.md.
const (
	helpMessages  = "messages-do-not-arrive"
	helpStall     = "messages-stall"
	helpTenant    = "a-tenant-is-refused"
	helpRules     = "a-rule-protects-nothing"
	helpUnguarded = "a-link-is-not-guarded"
	helpSite      = "a-site-is-down-or-cut-off"
	helpHub       = "a-hub-is-down"
	helpHeldDown  = "a-hub-is-held-down"
	helpUnreached = "a-site-reaches-only-one-replica"
	helpSingle    = "one-machine-is-a-single-point-of-failure"
	helpService   = "a-service-is-lost"
	helpInstances = "a-service-has-too-few-instances"
	helpHung      = "a-node-hangs"
	helpRoutes    = "routes-are-overdue"
	helpPeers     = "restart-a-group-of-static-peers"
	helpUnlinked  = "two-groups-are-not-linked"
	helpLink      = "a-link-fails"
	helpRefused   = "a-node-is-refused"
	helpWrite     = "a-sidecar-cannot-write"
	helpDuplicate = "two-processes-have-one-id"
	helpIdentity  = "two-instances-have-one-identity"
	helpLimit     = "a-limit-is-reached"
	helpReplica   = "a-replica-is-down"
	helpNotReady  = "a-replica-is-not-ready"
	helpNoLeader  = "there-is-no-leader"
	helpQuorum    = "the-quorum-is-lost"
	helpOutdated  = "a-replica-is-outdated"
	helpFenced    = "a-replica-is-fenced"
	helpDamaged   = "a-replicas-files-are-damaged"
	helpRepaired  = "a-replica-has-repaired-itself"
	helpSlow      = "changes-are-slow"
	helpClock     = "the-states-clock-is-ahead"
	helpNoEffect  = "a-changed-file-has-no-effect"
	helpRestart   = "a-restart-would-fail"
	helpRoles     = "replicas-grant-different-roles"
	helpKey       = "an-encryption-key-is-missing"
	helpGaps      = "the-log-has-gaps"
	helpExpiry    = "a-certificate-expires"
	helpOthers    = "reasons"
)

// reasonInfo has the defaults for the findings of one reason.
type reasonInfo struct {
	// impact is the worst impact that such a finding has in status. Its check may lower it.
	impact Impact
	// blocksConvergence is true if such findings keep the fleet from being converged, unless their check overrides that.
	blocksConvergence bool
	// followsOutage is true if such findings are to be expected while a group has no connected node.
	followsOutage bool
	// passes is true if such findings usually end by themselves, so that the remedy is to wait.
	passes              bool
	helpSection, remedy string
}

var reasons = map[slimcppb.Reason]reasonInfo{
	slimcppb.Reason_REASON_NODE_DISCONNECTED: {
		impact: Unknown, blocksConvergence: true, followsOutage: true, helpSection: helpSite,
		remedy: `check that the node runs and reaches a replica, or run "slim-cp node forget"`,
	},
	slimcppb.Reason_REASON_NODE_SILENT: {
		impact: Unknown, blocksConvergence: true, helpSection: helpHung,
		remedy: "read the node's log; if this lasts, restart the node and then its applications",
	},
	slimcppb.Reason_REASON_NODE_LEAVING: {
		blocksConvergence: true, helpSection: helpOthers,
		passes: true, remedy: "wait until its stream has ended",
	},
	slimcppb.Reason_REASON_NODE_GONE: {
		followsOutage: true, helpSection: helpSite,
		remedy: `restart the node, or run "slim-cp node forget" if it is gone for good`,
	},
	slimcppb.Reason_REASON_NODE_DRAINED: {
		helpSection: helpOthers,
		remedy:      `run "slim-cp node undrain" when the work on it is done`,
	},
	slimcppb.Reason_REASON_NODE_ASIDE: {
		blocksConvergence: true, helpSection: helpOthers,
		passes: true, remedy: "wait: a hub steps back by itself when it has its links and routes",
	},
	slimcppb.Reason_REASON_HUB_HELD_DOWN: {
		helpSection: helpHeldDown,
		remedy:      `mend the cause; "slim-cp node undrain" or a clean restart ends the hold`,
	},
	slimcppb.Reason_REASON_REPLICAS_UNREACHED: {
		helpSection: helpUnreached,
		remedy:      "let the site reach every replica, before the one that it reaches stops",
	},
	slimcppb.Reason_REASON_NODE_HUNG: {
		impact: Loss, helpSection: helpLink,
		remedy: "give the endpoint a certificate that the node trusts, and both the same tls_version",
	},
	slimcppb.Reason_REASON_NODE_REFUSED: {
		helpSection: helpRefused,
		remedy: "correct its credentials; without a sidecar, restart the node if you have changed its file or secret, " +
			"or if it is older than SLIM 3.6.1",
	},
	slimcppb.Reason_REASON_NODE_HELD_BACK: {
		helpSection: helpLimit,
		remedy:      "raise the limit, or fix the replica's means to verify nodes",
	},
	slimcppb.Reason_REASON_CREDENTIALS_OUTDATED: {
		impact: Unknown, helpSection: helpRefused,
		remedy: "give the node its group's current credentials before any replica restarts",
	},
	slimcppb.Reason_REASON_OLD_SECRET: {
		helpSection: helpRefused,
		remedy:      "give the node its group's new secret: it loses its links when the old one ends",
	},
	slimcppb.Reason_REASON_SIDECAR_CANNOT_WRITE: {
		helpSection: helpWrite,
		remedy:      "free space or correct the permissions at that site, and keep its group's old secret until then",
	},
	slimcppb.Reason_REASON_DUPLICATE_NODE_ID: {
		impact: Loss, helpSection: helpDuplicate,
		remedy: "stop one of the two processes, or give it another node_id",
	},
	slimcppb.Reason_REASON_SHARED_IDENTITY: {
		helpSection: helpIdentity,
		remedy:      "give each instance an identity of its own, or run only one",
	},
	slimcppb.Reason_REASON_SIBLING_ROUTES: {
		impact: Loss, blocksConvergence: true, helpSection: helpPeers,
		remedy: "at a site of pods, delete the node's pod; elsewhere, gracefully restart the nodes of the group, lowest id first" + connectionAgeAdvice,
	},

	slimcppb.Reason_REASON_GROUP_DISCONNECTED: {
		impact: Loss, followsOutage: true, helpSection: helpSite,
		remedy: `run "slim-cp sidecar status" at the site, and restart a hung node with its applications; ` +
			`or "slim-cp group forget" a closed site`,
	},
	slimcppb.Reason_REASON_GROUP_SILENT: {
		impact: Loss, blocksConvergence: true, helpSection: helpUnlinked,
		remedy: "read the logs of the group's nodes; if this lasts, restart the nodes and then their applications",
	},
	slimcppb.Reason_REASON_GROUP_CASE_MISMATCH: {
		helpSection: helpUnlinked,
		remedy:      "spell the group as its nodes do",
	},
	slimcppb.Reason_REASON_SINGLE_POINT_OF_FAILURE: {
		helpSection: helpSingle,
		remedy:      "give those groups a second way, such as another hub",
	},
	slimcppb.Reason_REASON_TEMPLATE_FAILED: {
		impact: Unknown, helpSection: helpUnlinked,
		remedy: `correct segments-template, and run "slim-cp topology apply"`,
	},
	slimcppb.Reason_REASON_ENDPOINT_MISSING: {
		impact: Loss, blocksConvergence: true, helpSection: helpUnlinked,
		remedy: "set metadata.external_endpoint on a node's server in one of the two groups",
	},
	slimcppb.Reason_REASON_ENDPOINT_MALFORMED: {
		helpSection: helpUnlinked,
		remedy:      "correct metadata.external_endpoint, and restart the node",
	},
	slimcppb.Reason_REASON_ENDPOINT_SHARED: {
		helpSection: helpUnlinked,
		remedy:      "give each group an endpoint of its own, unless a proxy tells them apart",
	},
	slimcppb.Reason_REASON_HOSTS_OVERLAP: {
		helpSection: helpUnlinked,
		remedy:      "give each group a host name of its own, which is not below that of another",
	},
	slimcppb.Reason_REASON_ENDPOINT_LOCAL: {
		helpSection: helpUnlinked,
		remedy:      "set metadata.external_endpoint to an address that other sites can dial",
	},

	slimcppb.Reason_REASON_LINK_PENDING: {
		impact: Loss, blocksConvergence: true, followsOutage: true, helpSection: helpUnlinked,
		passes: true, remedy: "wait; if this lasts, read the log of the node that dials",
	},
	slimcppb.Reason_REASON_LINK_UNCLAIMED: {
		impact: Loss, blocksConvergence: true, followsOutage: true, helpSection: helpUnlinked,
		passes: true, remedy: "wait; if this lasts, check that the endpoint leads to a node of that group",
	},
	slimcppb.Reason_REASON_LINK_DISPUTED: {
		blocksConvergence: true, helpSection: helpUnlinked,
		passes: true, remedy: "wait until the node that dials has said which end it has",
	},
	slimcppb.Reason_REASON_LINK_FAILED: {
		impact: Loss, blocksConvergence: true, followsOutage: true, helpSection: helpLink,
		remedy: "check the endpoint, the firewall and the certificates; the node's log has the error",
	},
	slimcppb.Reason_REASON_LINK_END_GONE: {
		impact: Loss, followsOutage: true, helpSection: helpSite,
		remedy: "start the node again; a peer takes the link by itself",
	},
	slimcppb.Reason_REASON_LINK_UNSTABLE: {
		impact: Unknown, helpSection: helpLink,
		remedy: "lengthen the keepalives on a slow line; otherwise look for what ends connections",
	},

	slimcppb.Reason_REASON_MESSAGES_STALLED: {
		impact: Unknown, helpSection: helpStall,
		remedy: "restart the application that hangs at that site, or send it less",
	},

	slimcppb.Reason_REASON_TENANT_REFUSED: {
		helpSection: helpTenant,
		remedy:      "if the tenant is meant to do that, change the rules or its segments",
	},
	slimcppb.Reason_REASON_LINK_UNGUARDED: {
		impact: Unknown, helpSection: helpUnguarded,
		remedy: "let a sidecar accept the hub's links, with mTLS",
	},

	slimcppb.Reason_REASON_ROUTE_PENDING: {
		impact: Unknown, blocksConvergence: true, followsOutage: true, helpSection: helpRoutes,
		passes: true, remedy: "wait; if this lasts, read the node's log and restart it",
	},
	slimcppb.Reason_REASON_REMOVAL_PENDING: {
		impact: Unknown, blocksConvergence: true, followsOutage: true, helpSection: helpRoutes,
		passes: true, remedy: "wait; if this lasts, read the node's log and restart it",
	},
	slimcppb.Reason_REASON_ROUTE_FAILED: {
		impact: Loss, blocksConvergence: true, helpSection: helpRoutes,
		remedy: "read the node's log; slim-cp keeps trying",
	},
	slimcppb.Reason_REASON_ROUTE_STALE: {
		impact: Loss, helpSection: helpMessages,
		passes: true, remedy: "wait until the link is replaced or, after a restore, until all nodes have been read",
	},
	slimcppb.Reason_REASON_PATH_TOO_LONG: {
		impact: Loss, helpSection: helpMessages,
		remedy: "link the groups more directly",
	},
	slimcppb.Reason_REASON_NO_PATH: {
		impact: Unknown, helpSection: helpMessages,
		remedy: "put both groups into one segment, and check the groups and links between them",
	},
	slimcppb.Reason_REASON_SERVICE_LOST: {
		impact: Unknown, followsOutage: true, helpSection: helpService,
		remedy: `restart the node or start another instance; "slim-cp node forget" accepts the loss`,
	},
	slimcppb.Reason_REASON_TOO_FEW_INSTANCES: {
		impact: Loss, helpSection: helpInstances,
		remedy: "start or restart its applications, or lower min_instances in its rule",
	},
	slimcppb.Reason_REASON_NAME_REFUSED: {
		helpSection: helpMessages,
		remedy:      "stop the application, or add its group to the rule's announce",
	},
	slimcppb.Reason_REASON_RULES_UNPROTECTED: {
		helpSection: helpRules,
		remedy:      `correct the fleet configuration, and run "slim-cp topology apply"`,
	},
	slimcppb.Reason_REASON_LIMIT_REACHED: {
		impact: Loss, helpSection: helpLimit,
		remedy: "raise the limit, unless an application leaks names",
	},
	slimcppb.Reason_REASON_REPLICA_FAILED: {
		helpSection: helpReplica,
		remedy:      `bring it back before another replica stops; "slim-cp cluster status" says more`,
	},

	// The following reasons are the warnings of replicas about themselves.
	slimcppb.Reason_REASON_REPLICA_REPAIRED: {
		helpSection: helpRepaired,
		remedy:      `run "slim-cp cluster discard-set-aside" on the replica's machine`,
	},
	slimcppb.Reason_REASON_LOG_MENDED: {
		helpSection: helpRepaired,
		remedy:      "check the replica's disk, then restart it",
	},
	slimcppb.Reason_REASON_REPAIR_BLOCKED: {
		helpSection: helpDamaged,
		remedy:      "do not restart the replica: it asks again by itself once the cause is gone",
	},
	slimcppb.Reason_REASON_SNAPSHOT_DAMAGED: {
		helpSection: helpDamaged,
		remedy:      "do not restart the replica: it needs a leader and room on its disk",
	},
	slimcppb.Reason_REASON_DISK_SLOW: {
		helpSection: helpSlow,
		remedy:      "move the replica's data directory to a faster disk",
	},
	slimcppb.Reason_REASON_RESTORE_RUNNING: {
		helpSection: helpOthers,
		remedy:      "wait until the restore has ended",
	},
	slimcppb.Reason_REASON_CLOCK_AHEAD: {
		helpSection: helpClock,
		remedy:      "correct the clocks of all replicas",
	},
	slimcppb.Reason_REASON_RAFT_ALARM: {
		helpSection: helpFenced,
		remedy:      `find out whether a replica was started from a disk image; "slim-cp cluster status" shows which are well`,
	},
	slimcppb.Reason_REASON_FILE_NOT_IN_EFFECT: {
		helpSection: helpNoEffect,
		remedy:      "make the file take effect, or take its change back",
	},
	slimcppb.Reason_REASON_RESTART_WOULD_FAIL: {
		helpSection: helpRestart,
		remedy:      "correct the replica's files before it stops",
	},
	slimcppb.Reason_REASON_REPLICA_CERTIFICATE: {
		helpSection: helpExpiry,
		remedy:      "renew the certificate, or correct its files",
	},
	slimcppb.Reason_REASON_ROLES_DIFFER: {
		helpSection: helpRoles,
		remedy:      "give all replicas the current roles, and send SIGHUP",
	},
	slimcppb.Reason_REASON_ENCRYPTION_KEYS: {
		helpSection: helpKey,
		remedy:      "give all replicas the same encryption.keys",
	},
	slimcppb.Reason_REASON_AUDIT_FILE_HUNG: {
		helpSection: helpGaps,
		remedy:      "check the volume of the audit file",
	},
	slimcppb.Reason_REASON_REPLICA_NOTE: {
		helpSection: helpOthers,
		remedy:      `do what the note says; "slim-cp cluster status" shows which replicas are well`,
	},

	// No check of this package finds this reason: only the command-line client can see that its own
	// certificate expires.
	slimcppb.Reason_REASON_CALLER_CERTIFICATE: {
		helpSection: helpExpiry,
		remedy:      "renew it, or ask the administrator who issues the certificates",
	},

	// This is the impact if the topology links no connected group. One group in no segment has none.
	slimcppb.Reason_REASON_NOT_IN_TOPOLOGY: {
		impact: Unknown, helpSection: helpUnlinked,
		remedy: "add the link to the topology, if the two groups need one",
	},

	// The following reasons are no fault unless somebody sends messages that way. They occur only when
	// a message is traced.
	slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED: {
		helpSection: helpMessages,
		remedy:      "check that the application runs, and that its node is connected",
	},
	slimcppb.Reason_REASON_NAME_NOT_EXPORTED: {
		helpSection: helpMessages,
		remedy:      "change the rule, if the group is meant to reach the name",
	},
	slimcppb.Reason_REASON_PEER_MISSING: {
		helpSection: helpPeers,
		remedy:      "list the nodes of the group under peers in each node's file, and restart them",
	},

	// The following reasons are the advice of a replica that hears no leader, which brings its own remedy.
	slimcppb.Reason_REASON_NO_LEADER:        {helpSection: helpNoLeader, remedy: `ask another replica; "slim-cp cluster status" says more`},
	slimcppb.Reason_REASON_QUORUM_LOST:      {helpSection: helpQuorum},
	slimcppb.Reason_REASON_REPLICA_CUT_OFF:  {helpSection: helpNotReady},
	slimcppb.Reason_REASON_REPLICA_OUTDATED: {helpSection: helpOutdated},
	slimcppb.Reason_REASON_REPLICA_FENCED:   {helpSection: helpFenced},

	// The following reasons occur only in "cluster status", which queries the replicas instead of
	// reading the state.
	slimcppb.Reason_REASON_REPLICA_UNREACHABLE: {helpSection: helpReplica},
	slimcppb.Reason_REASON_REPLICA_STOPPING:    {helpSection: helpReplica},
	slimcppb.Reason_REASON_REPLICA_CORRUPT:     {helpSection: helpNotReady},
	slimcppb.Reason_REASON_REPLICA_DISK_FAILED: {helpSection: helpDamaged},
	slimcppb.Reason_REASON_REPLICA_UNHEALTHY:   {helpSection: helpNotReady},
}

// ImpactAndHelpSection returns the worst impact that a reason has in status, and its section of the help page.
func ImpactAndHelpSection(reason slimcppb.Reason) (worst Impact, section string) {
	return reasons[reason].impact, reasons[reason].helpSection
}

// RiskReasons returns the reasons that can put messages at risk, in order.
func RiskReasons() []slimcppb.Reason {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(reasons)), func(reason slimcppb.Reason) bool { return reasons[reason].impact == None })
}
