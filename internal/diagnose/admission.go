package diagnose

import (
	"cmp"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/auth"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/keyring"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The findings of this file have no impact: a stranger must not be able to page anybody.

const checkClocks = "check the token's age and the clocks of node and replica, then restart the node unless it has a sidecar"

// refusalRemedies are for the refusals that other credentials would not cure, by the code of the lockout.
var refusalRemedies = map[string]string{ //nolint:gosec // These are no credentials.
	"evicted":        "stop the node; to let it in again, end its eviction and restart it unless it has a sidecar",
	"no_secret":      `if the site is yours, set its secret with "slim-cp group add", then restart the node unless it has a sidecar`,
	"expired_token":  checkClocks,
	"future_token":   checkClocks,
	"replayed_token": "find out who has that address, since the token may have been stolen",
}

// lockedOut says that a node was refused or held back, and why.
func (c *checker) lockedOut(lockout *slimcppb.Lockout) *Finding {
	who, subject := "a node", Subject{}
	if id := lockout.GetNodeId(); id != "" {
		who, subject = "node "+id, ofNode(id)
	}
	reason, what := slimcppb.Reason_REASON_NODE_REFUSED, "refused"
	if lockout.GetHeldBack() {
		reason, what = slimcppb.Reason_REASON_NODE_HELD_BACK, "kept waiting"
	}
	f := found(reason, subject, "%s from %s was %s by %s at %s: %s", who, lockout.GetAddress(), what,
		fsm.ReplicaName(lockout.GetReplicaId()), c.at(time.Unix(0, lockout.GetUnixNanos())), lockout.GetReason())
	if !lockout.GetHeldBack() {
		f.Remedy = refusalRemedies[lockout.GetCode()]
	}
	return f.in(lockout.GetGroup())
}

// Readmission returns the findings about nodes that could not register again under a fleet configuration,
// or soon cannot, and about those whose link key may lag behind their secret. They are those of one group,
// or without a group of all.
func Readmission(in Input, fleet *slimcppb.FleetConfig, group string) Findings {
	c := newChecker(in)
	all := c.admission(fleet).findings(group)
	for node := range c.view.Nodes() {
		if session, _ := node.CommandSession(); session.LinkKey && (group == "" || node.Group == group) {
			all.add(c.cannotWrite(node))
		}
	}
	return all
}

// cannotWrite passes on that a sidecar fails to write a file. Its node may lack a new key or a new
// neighbour then, or the sidecar would lose something at a restart.
func (c *checker) cannotWrite(node *fsm.Node) *Finding {
	if c.sidecar == nil {
		return nil
	}
	failure := c.sidecar(node).GetWriteFailure()
	if failure == "" {
		return nil
	}
	return aboutNode(slimcppb.Reason_REASON_SIDECAR_CANNOT_WRITE, node, "the sidecar of node %s cannot write %s", node.ID, failure)
}

// admission tells whether connected nodes could register again under a fleet configuration, with
// what they have presented. A node does so whenever its replica restarts.
type admission struct {
	view    *fsm.View
	kind    string
	secrets map[string]*slimcppb.GroupSecret
	keys    keyring.Keyring
	now     time.Time
}

func (c *checker) admission(fleet *slimcppb.FleetConfig) admission {
	a := admission{
		view: c.view, keys: c.keys, now: c.now,
		kind: cmp.Or(fleet.GetRegistrationAuth(), fsm.NoAuth), secrets: map[string]*slimcppb.GroupSecret{},
	}
	for _, secret := range fleet.GetSecrets() {
		a.secrets[secret.GetGroup()] = secret
	}
	for secret, ofFile := range c.view.Secrets() {
		if !ofFile {
			a.secrets[secret.Group] = secret.Proto()
		}
	}
	return a
}

func (a admission) findings(group string) (all Findings) {
	for node := range a.view.Nodes() {
		if group == "" || node.Group == group {
			all.add(a.check(node))
		}
	}
	return all
}

// check returns nil for a node that is fine, as far as the cluster can know.
func (a admission) check(node *fsm.Node) *Finding {
	session, connected := node.CommandSession()
	if !connected || node.State != fsm.NodePresent || a.kind == fsm.NoAuth {
		return nil
	}
	outdated := func(why string) *Finding {
		return aboutNode(slimcppb.Reason_REASON_CREDENTIALS_OUTDATED, node, "node %s could not register again: %s", node.ID, why)
	}
	// A session from before schema 6 is taken to have presented what is needed now.
	kind, fingerprint, _ := strings.Cut(cmp.Or(session.Credential, a.view.Fleet().GetRegistrationAuth()), ":")
	secret := a.secrets[node.Group]
	switch until := time.Unix(0, secret.GetOld().GetUntilUnixNanos()); {
	case kind != a.kind:
		return outdated("it has presented no token for registration_auth " + a.kind)
	case kind != fsm.SharedSecret:
		return nil
	case secret == nil:
		return outdated("its group has no secret").
			withRemedy(`give the cluster the node's secret, with "slim-cp group add" or in the topology's file`)
	case fingerprint == "" || a.mayBe(secret, fingerprint):
		return nil
	case secret.GetOld() == nil || !a.mayBe(secret.GetOld(), fingerprint):
		return outdated("its group has another secret")
	case secret.GetOld().GetUntilUnixNanos() == 0:
		return aboutNode(slimcppb.Reason_REASON_OLD_SECRET, node, "node %s uses the old secret of its group", node.ID)
	case until.After(a.now):
		return aboutNode(slimcppb.Reason_REASON_OLD_SECRET, node,
			"node %s uses the old secret of its group, which ends at %s", node.ID, until.UTC().Format(time.RFC3339))
	}
	return outdated("the old secret of its group has ended")
}

// mayBe reports whether a secret has a fingerprint. A missing key has a warning of its own.
func (a admission) mayBe(secret *slimcppb.GroupSecret, fingerprint string) bool {
	value, err := a.keys.Decrypt(secret)
	return err != nil || auth.Fingerprint(value) == fingerprint
}
