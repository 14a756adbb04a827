package northbound

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file finds the nodes that a new secret would cut off (protocol A13).

// maxNamedNodes bounds the nodes that a refusal names.
const maxNamedNodes = 5

// nodesLosingSecret returns the present nodes of a group whose session or links rest on a valid secret
// that would no longer be valid if the group had the stored secret next.
func (s *Service) nodesLosingSecret(view *fsm.View, next *slimcppb.GroupSecret) (ids []string) {
	present, exists := view.Secret(next.GetGroup())
	if !exists || view.Fleet().GetRegistrationAuth() != fsm.SharedSecret {
		return nil
	}
	now := s.now()
	for id := range view.Members(next.GetGroup()) {
		node, _ := view.Node(id)
		fingerprint := fsm.SecretFingerprint(node.Credential())
		if node.Credential() == fsm.SharedSecret { // Its token came before authentication was on, and is presumably right.
			fingerprint = s.keyring.Fingerprint(present.Proto())
		}
		isValid := s.keyring.ValidityUnder(present.Proto(), fingerprint, now) != keyring.Revoked
		if node.State == fsm.NodePresent && isValid && s.keyring.ValidityUnder(next, fingerprint, now) == keyring.Revoked {
			ids = append(ids, id)
		}
	}
	return ids
}

// revocationText says that a change cuts nodes off.
func revocationText(ids []string) string {
	text := "node " + ids[0]
	if len(ids) > 1 {
		text = "nodes " + strings.Join(atMost(ids, maxNamedNodes), ", ")
	}
	if more := len(ids) - maxNamedNodes; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return "it ends the secret, and so the links, of " + text
}

// revocationLosses returns the destructive effect of the secrets in a fleet configuration, if they have one.
func (s *Service) revocationLosses(view *fsm.View, wanted *slimcppb.FleetConfig) []string {
	var ids []string
	next := view.SecretsUnder(wanted)
	for _, secret := range wanted.GetSecrets() {
		ids = append(ids, s.nodesLosingSecret(view, next[secret.GetGroup()])...)
	}
	if len(ids) == 0 {
		return nil
	}
	return []string{revocationText(ids) + " (to change a secret without a loss, write [NEW, keep] once all nodes have the present one)"}
}

// secretAfter returns a command's secret together with the old one, which stays valid for keepOld.
func (s *Service) secretAfter(view *fsm.View, secret *slimcppb.GroupSecret, keepOld time.Duration) *slimcppb.GroupSecret {
	next, now := proto.CloneOf(secret), s.now()
	next.Old = view.OldSecretAfter(next, now, now.Add(keepOld))
	return next
}

// checkNoNodeLosesSecret refuses a command's secret that would cut a node off. The previous secret stays
// valid for keepOld.
func (s *Service) checkNoNodeLosesSecret(view *fsm.View, secret *slimcppb.GroupSecret, keepOld time.Duration) error {
	ids := s.nodesLosingSecret(view, s.secretAfter(view, secret, keepOld))
	if len(ids) == 0 {
		return nil
	}
	way := "to change the secret without a loss, give --keep-old"
	if present, _ := view.Secret(secret.GetGroup()); keepOld > 0 || keyring.HasValidOld(present.Proto(), s.now()) {
		way = "those nodes still use the old secret, which this ends: give them the present one first"
	}
	return errorWithText(errNeedsForce, "%s: %s; to lock out whoever has it, give --force", revocationText(ids), way)
}
