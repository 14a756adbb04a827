package northbound

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file finds the nodes that a new secret would cut off (protocol A13).

// nodesLosingSecret returns the present nodes whose session or links rest on a valid secret that the state
// after a change has replaced.
func (s *Service) nodesLosingSecret(before, after *fsm.View) (nodes []*fsm.Node) {
	if requireSharedSecrets(before) != nil || requireSharedSecrets(after) != nil {
		return nil
	}
	now := s.now()
	for group := range before.Groups() {
		present, had := before.Secret(group.Name)
		next, has := after.Secret(group.Name)
		if !had || !has || proto.Equal(present.Proto(), next.Proto()) {
			continue
		}
		for _, node := range presentNodes(before, group.Name) {
			fingerprint := fsm.SecretFingerprint(node.Credential())
			if node.Credential() == fsm.SharedSecret { // Its token came before authentication was on, and is presumably right.
				fingerprint = s.keyring.Fingerprint(present.Proto())
			}
			isValid := s.keyring.ValidityUnder(present.Proto(), fingerprint, now) != keyring.Revoked
			if isValid && s.keyring.ValidityUnder(next.Proto(), fingerprint, now) == keyring.Revoked {
				nodes = append(nodes, node)
			}
		}
	}
	return nodes
}

func presentNodes(view *fsm.View, group string) (nodes []*fsm.Node) {
	for id := range view.Members(group) {
		node, _ := view.Node(id)
		nodes = append(nodes, node)
	}
	return slices.DeleteFunc(nodes, func(node *fsm.Node) bool { return node.State != fsm.NodePresent })
}

// secretAfter returns a command's secret together with the old one, which stays valid for keepOld.
func (s *Service) secretAfter(view *fsm.View, secret *slimcppb.GroupSecret, keepOld time.Duration) *slimcppb.GroupSecret {
	next, now := proto.CloneOf(secret), s.now()
	next.Old = view.OldSecretAfter(next, now, now.Add(keepOld))
	return next
}

// adviceToKeepSecret says how a command can change a secret without cutting nodes off.
func (s *Service) adviceToKeepSecret(view *fsm.View, command *slimcppb.Command) string {
	add := command.GetAddGroup()
	if add == nil {
		return "to change a secret without a loss, write [NEW, keep] once all nodes have the present one"
	}
	if present, _ := view.Secret(add.GetSecret().GetGroup()); add.GetKeepOldNanos() > 0 || keyring.HasValidOld(present.Proto(), s.now()) {
		return "those nodes still use the old secret, which this ends: give them the present one first"
	}
	return "to change the secret without a loss, give --keep-old"
}
