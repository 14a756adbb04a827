package northbound

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/auth"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/keyring"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// lockoutText says that a node was refused or held back, and why.
func (e *explainer) lockoutText(lockout *slimcppb.Lockout) string {
	who, what := "a node", "refused"
	if id := lockout.GetNodeId(); id != "" {
		who = "node " + id
	}
	if lockout.GetHeldBack() {
		what = "held back"
	}
	return fmt.Sprintf("%s from %s was %s by %s at %s: %s",
		who, lockout.GetAddress(), what, fsm.ReplicaName(lockout.GetReplicaId()), e.at(time.Unix(0, lockout.GetUnixNanos())), lockout.GetReason())
}

// lockoutOf returns nil if a node was not locked out lately.
func (e *explainer) lockoutOf(id string) *slimcppb.Lockout {
	if id == "" {
		return nil
	}
	return e.view.Lockouts(e.now).Of(id, "")
}

// lockoutWarnings names the nodes that are locked out, and those that will be. They are only
// warnings: a stranger must not keep the fleet from converging.
func (e *explainer) lockoutWarnings(keys keyring.Keyring) []string {
	var lines []string
	for _, lockout := range e.view.Lockouts(e.now) {
		reason := slimcppb.Reason_REASON_NODE_REFUSED
		if lockout.GetHeldBack() {
			reason = slimcppb.Reason_REASON_NODE_HELD_BACK
		}
		lines = append(lines, e.warning(reason, e.lockoutText(lockout), lockout.GetGroup()))
	}
	for _, f := range newAdmission(e.view, e.view.Fleet(), keys, e.now).findings("") {
		lines = append(lines, e.warning(f.reason, f.text, f.groups...))
	}
	return bounded(lines, maxNamed)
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

func newAdmission(view *fsm.View, fleet *slimcppb.FleetConfig, keys keyring.Keyring, now time.Time) admission {
	a := admission{view: view, kind: cmp.Or(fleet.GetRegistrationAuth(), fsm.NoAuth), secrets: map[string]*slimcppb.GroupSecret{}, keys: keys, now: now}
	for _, secret := range fleet.GetSecrets() {
		a.secrets[secret.GetGroup()] = secret
	}
	for secret, ofFile := range view.Secrets() {
		if !ofFile {
			a.secrets[secret.Group] = secret.Proto()
		}
	}
	return a
}

// findings are about the nodes of one group, or without a group about all.
func (a admission) findings(group string) (found []finding) {
	for node := range a.view.Nodes() {
		if f := a.judge(node); f.text != "" && (group == "" || node.Group == group) {
			found = append(found, f)
		}
	}
	return found
}

// lines returns the first texts of findings.
func (a admission) lines(group string) (lines []string) {
	for _, f := range a.findings(group) {
		lines = append(lines, f.text)
	}
	return bounded(lines, maxNamed)
}

// judge returns a finding without a text for a node that is fine, as far as the cluster can know.
func (a admission) judge(node *fsm.Node) finding {
	session, connected := node.CommandSession()
	if !connected || node.State != fsm.NodePresent || a.kind == fsm.NoAuth {
		return finding{}
	}
	found := func(reason slimcppb.Reason, text string) finding {
		return finding{reason: reason, warning: true, text: "node " + node.ID + " " + text, groups: []string{node.Group}}
	}
	lost := func(why string) finding {
		return found(slimcppb.Reason_REASON_CREDENTIALS_OUTDATED, "could not register again: "+why)
	}
	// A session from before schema 6 is taken to have presented what is needed now.
	kind, fingerprint, _ := strings.Cut(cmp.Or(session.Credential, a.view.Fleet().GetRegistrationAuth()), ":")
	secret := a.secrets[node.Group]
	switch until := time.Unix(0, secret.GetOld().GetUntilUnixNanos()); {
	case kind != a.kind:
		return lost("it has presented no token for registration_auth " + a.kind)
	case kind != fsm.SharedSecret:
		return finding{}
	case secret == nil:
		return lost("its group has no secret")
	case fingerprint == "" || a.mayBe(secret, fingerprint):
		return finding{}
	case secret.GetOld() == nil || !a.mayBe(secret.GetOld(), fingerprint):
		return lost("its group has another secret")
	case secret.GetOld().GetUntilUnixNanos() == 0:
		return found(slimcppb.Reason_REASON_OLD_SECRET, "uses the old secret of its group")
	case until.After(a.now):
		return found(slimcppb.Reason_REASON_OLD_SECRET, "uses the old secret of its group, which ends at "+until.UTC().Format(time.RFC3339))
	}
	return lost("the old secret of its group has ended")
}

// mayBe reports whether a secret has a fingerprint. A missing key has a warning of its own.
func (a admission) mayBe(secret *slimcppb.GroupSecret, fingerprint string) bool {
	value, err := a.keys.Decrypt(secret)
	return err != nil || auth.Fingerprint(value) == fingerprint
}
