package fsm

import (
	"fmt"
	"testing"
)

// registerWithSecret registers a node with a sidecar, which has proved the secret with a fingerprint.
func (h *history) registerWithSecret(group, node, fingerprint string) SessionName {
	name := h.sessionName()
	command := registerCommand(name, group, node, group+"-"+node+".test:1")
	register := command.GetRegisterNode()
	register.Held, register.Credential = true, SharedSecret+":"+fingerprint
	if authOf(h.view().Fleet()) == SharedSecret {
		register.TokenHash = fmt.Append(nil, name)
	}
	h.must(command)
	return name
}

func TestACutOffNodeKeepsItsCredentialFromItsSchemaOn(t *testing.T) {
	for schema, want := range map[uint32]string{lastCredentialSchema - 1: "", lastCredentialSchema: "0123abcd"} {
		h := newHistoryOf(t, schema)
		session := h.registerWithSecret("a", "n", "0123abcd")
		node, _ := h.view().Node("a/n")
		equal(t, "the fingerprint of a connected node", SecretFingerprint(node.Credential()), "0123abcd")
		h.lose(session)
		node, _ = h.view().Node("a/n")
		equal(t, "the fingerprint of a node that is cut off", SecretFingerprint(node.Credential()), want)
		redacted, _ := h.store.Capture().Redacted().tables.Node("a/n")
		equal(t, "the credential in a redacted snapshot", redacted.Credential(), "")
	}
}
