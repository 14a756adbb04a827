package diagnose

import (
	"cmp"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// refusalRemedy returns the remedy for a refused registration. It is empty if that of the reason fits.
// A replica is not told a node's version, but sees whether the node retries. It does not see at once
// when the node stops.
func (c *checker) refusalRemedy(lockout *slimcppb.Lockout) string {
	code, isRetrying := lockout.GetCode(), fsm.IsRetrying(lockout, c.now)
	then := ", then restart the node if it has no sidecar and is older than SLIM 3.6.1"
	if isRetrying {
		then = "; a node that still runs tries again by itself"
	}
	group := lockout.GetGroup()
	switch {
	case code == "evicted" && !c.view.Evicted(group, strings.TrimPrefix(lockout.GetNodeId(), group+"/")):
		return "its eviction has ended; if the node is meant to return, make sure that it runs" + then
	case code == "evicted" && isRetrying:
		return "stop the node if it still runs: it returns as soon as its eviction ends"
	case code == "evicted":
		return "stop the node; to let it in again, end its eviction" + then
	case code == "no_secret":
		return `if the site is yours, set its secret with "slim-cp group add"` + then
	case code == "expired_token", code == "future_token":
		return "check the token's age and the clocks of node and replica" + then
	case code == "replayed_token":
		return "find out who has that address, since the token may have been stolen"
	case isRetrying:
		return "correct its credentials" + then + ", but one without a sidecar reads a changed file only when it starts"
	}
	return ""
}

// refusedRegistrationFinding returns the finding that a node's registration was refused or delayed, and why.
// It has no impact: an unauthenticated client must not be able to set off an operator's pager.
func (c *checker) refusedRegistrationFinding(lockout *slimcppb.Lockout) *Finding {
	who, subject := "a node", Subject{}
	if id := lockout.GetNodeId(); id != "" {
		who, subject = "node "+id, nodeSubject(id)
	}
	reason, what := slimcppb.Reason_REASON_NODE_REFUSED, "refused"
	if lockout.GetHeldBack() {
		reason, what = slimcppb.Reason_REASON_NODE_HELD_BACK, "kept waiting"
	}
	f := newFinding(reason, subject, "%s from %s was %s by %s at %s: %s", who, lockout.GetAddress(), what,
		fsm.ReplicaName(lockout.GetReplicaId()), c.formatTime(time.Unix(0, lockout.GetUnixNanos())), lockout.GetReason())
	if fsm.IsRetrying(lockout, c.now) {
		f.withDetail("the node was repeating its attempts, and that time is renewed only every %.0f minutes", fsm.LockoutRenewal.Minutes())
	}
	if !lockout.GetHeldBack() {
		f.Remedy = c.refusalRemedy(lockout)
	}
	return f.withGroups(lockout.GetGroup())
}

// CheckReregistration returns findings about the nodes that could not register again under a fleet
// configuration, now or soon. It also reports sidecars that cannot write their files, since the mTLS
// key for their links may then lag behind the group's secret. It covers one group, or all groups if
// group is empty.
func CheckReregistration(in Input, fleet *slimcppb.FleetConfig, group string) Findings {
	c := newChecker(in)
	all := c.newAdmissionChecker(fleet).checkGroupCredentials(group)
	for node := range c.view.Nodes() {
		if session, _ := node.CommandSession(); session.LinkKey && (group == "" || node.Group == group) {
			all.add(c.checkSidecarWrites(node))
		}
	}
	return all
}

// checkSidecarWrites finds a sidecar that reports a failure to write a file. Its node may then lack a
// new key or a new neighbour, or the sidecar would lose data at a restart.
func (c *checker) checkSidecarWrites(node *fsm.Node) *Finding {
	if c.sidecarReportOf == nil {
		return nil
	}
	failure := c.sidecarReportOf(node).GetWriteFailure()
	if failure == "" {
		return nil
	}
	return nodeFinding(slimcppb.Reason_REASON_SIDECAR_CANNOT_WRITE, node, "the sidecar of node %s cannot write %s", node.ID, failure)
}

// admissionChecker checks whether connected nodes could register again under a fleet configuration,
// with the credentials that they have presented. A node registers again whenever its replica restarts.
type admissionChecker struct {
	view          *fsm.View
	authKind      string
	secretByGroup map[string]*slimcppb.GroupSecret
	keys          keyring.Keyring
	now           time.Time
	// validities caches validityOf, by group and fingerprint.
	validities map[[2]string]keyring.Validity
}

func (c *checker) newAdmissionChecker(fleet *slimcppb.FleetConfig) admissionChecker {
	return admissionChecker{
		view: c.view, keys: c.keys, now: c.now, validities: map[[2]string]keyring.Validity{},
		authKind: cmp.Or(fleet.GetRegistrationAuth(), fsm.NoAuth), secretByGroup: c.view.SecretsUnder(fleet),
	}
}

func (a admissionChecker) checkGroupCredentials(group string) (all Findings) {
	for node := range a.view.Nodes() {
		if group == "" || node.Group == group {
			all.add(a.checkCredentials(node))
		}
	}
	return all
}

// checkCredentials returns a finding if the node's credentials are outdated or use its group's old secret. It
// returns nil if they are fine, as far as the cluster can know.
func (a admissionChecker) checkCredentials(node *fsm.Node) *Finding {
	isKnown := node.Connected() || node.Credential() != ""
	if !isKnown || node.State != fsm.NodePresent || a.authKind == fsm.NoAuth {
		return nil
	}
	outdated := func(why string) *Finding {
		return nodeFinding(slimcppb.Reason_REASON_CREDENTIALS_OUTDATED, node, "node %s could not register again: %s", node.ID, why)
	}
	// A registration from before schema 6 has no stored credential. Assume that it presented the kind
	// that is required now.
	kind, fingerprint, _ := strings.Cut(cmp.Or(node.Credential(), a.view.Fleet().GetRegistrationAuth()), ":")
	secret := a.secretByGroup[node.Group]
	switch {
	case kind != a.authKind:
		return outdated("it has presented no token for registration_auth " + a.authKind)
	case kind != fsm.SharedSecret:
		return nil
	case secret == nil:
		return outdated("its group has no secret").
			withRemedy(`give the cluster the node's secret, with "slim-cp group add" or in the topology's file`)
	}
	until := secret.GetOld().GetUntilUnixNanos()
	switch validity := a.validityOf(secret, fingerprint); {
	case validity == keyring.Old && until == 0:
		return nodeFinding(slimcppb.Reason_REASON_OLD_SECRET, node, "node %s uses the old secret of its group", node.ID)
	case validity == keyring.Old:
		return nodeFinding(slimcppb.Reason_REASON_OLD_SECRET, node,
			"node %s uses the old secret of its group, which ends at %s", node.ID, time.Unix(0, until).UTC().Format(time.RFC3339))
	case validity != keyring.Revoked:
		return nil // A missing encryption key has a warning of its own.
	case a.keys.Fingerprint(secret.GetOld()) == fingerprint:
		return outdated("the old secret of its group has ended")
	}
	return outdated("its group has another secret")
}

// validityOf returns the validity of a node's secret. It decrypts a group's secret only once for all nodes
// that have the same one.
func (a admissionChecker) validityOf(secret *slimcppb.GroupSecret, fingerprint string) keyring.Validity {
	key := [2]string{secret.GetGroup(), fingerprint}
	validity, known := a.validities[key]
	if !known {
		validity = a.keys.ValidityUnder(secret, fingerprint, a.now)
		a.validities[key] = validity
	}
	return validity
}
