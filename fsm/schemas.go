package fsm

// SchemaVersion is the newest schema of commands that this binary supports.
const SchemaVersion = 13

// OldestServedSchema is the oldest schema under which this binary serves. It is the SchemaVersion of the
// previous release. A replica raises an older one before it accepts nodes or changes, so code outside
// this package never asks for less. Apply keeps the rules of all schemas, since stored logs have them.
const OldestServedSchema = 12

// HasOldSchema reports whether the state is of a cluster whose active schema is below OldestServedSchema.
func (t *tables) HasOldSchema() bool {
	return t.meta.ClusterID != "" && t.meta.ActiveSchema < OldestServedSchema
}

// endedSecretSchema is the first schema in which the state remembers ended secrets, a changed secret of the
// fleet configuration replaces that of a command, and a redeemed invitation closes its group's others.
const endedSecretSchema = 13

// retriesSchema is the first schema in which a lockout says whether its node retries.
const retriesSchema = 13

// crashSchema is the first schema in which the services that a crash has taken stay lost after the node's return.
const crashSchema = 13

// requiredServicesSchema is the first schema in which a rule may have min_instances.
const requiredServicesSchema = 13

// lineageSchema is the first schema in which the state has a lineage.
const lineageSchema = 12

// failedDialSchema is the first schema in which a link has the cause of its failed dial.
const failedDialSchema = 12

// lastCredentialSchema is the first schema in which a node without a session keeps the credential of its
// last one.
const lastCredentialSchema = 12

// crashLoopSchema is the first schema in which a node keeps its lost services when it registers again.
const crashLoopSchema = 12

// duplicateSchema is the first schema in which the state records which sessions of a node belong to
// different processes.
const duplicateSchema = 11

// transitSchema is the first schema in which a hub that is drained or has stepped aside takes no detour
// through another such hub.
const transitSchema = 11

// ackedEarlierSchema is the first schema in which a node keeps the index that its earlier sessions have
// confirmed.
const ackedEarlierSchema = 11

// lastingHoldDownSchema is the first schema in which a hub keeps its hold-down while it is unreachable.
const lastingHoldDownSchema = 10

// guardSchema is the first schema with a guard against tenants, and in which a detour stays in its
// name's own segment.
const guardSchema = 9

// holdDownSchema is the first schema in which a hub can be held down, and in which the state records
// when a node has started.
const holdDownSchema = 9

// placementSchema is the first schema in which the node that dials a site's second hub is chosen by
// rule and not at random, and in which each of a group's gateways confirms new paths.
const placementSchema = 9

// bypassSchema is the first schema in which paths bypass drained groups, and in which a node can step aside.
const bypassSchema = 8

// goodbyeSchema is the first schema that distinguishes the planned end of a pod from a fault (protocol D9, L6).
const goodbyeSchema = 8

// diagnosisSchema is the first schema in which the state records the services that were lost with a
// node, when paths last changed, and that a link's predecessor was never claimed.
const diagnosisSchema = 7

// linkKeySchema is the first schema in which the state records which nodes have sidecars that secure
// their links with mTLS.
const linkKeySchema = 7

// siblingSchema is the first schema in which the state records which nodes must delete old routes
// before their siblings take them over, and the missing or stale routes between siblings.
const siblingSchema = 6

// flowSchema is the first schema in which paths prefer links that are up, and in which the state
// records test dials, dials in which a node hangs, and outdated routes that a node cannot delete.
const flowSchema = 5

// securitySchema is the first schema with membership keys, encrypted secrets and limits.
const securitySchema = 3

// historySchema is the first schema with the audit history, templates, the command Probe, and messages
// that are sent in parts.
const historySchema = 2
