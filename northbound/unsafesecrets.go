package northbound

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/internal/linkkey"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxSharersNamed bounds the groups that one warning about a shared secret lists.
const maxSharersNamed = 5

// unsafeSecrets warns of the secrets that would be guessable or shared under a fleet configuration in
// its stored form. It looks at those of some groups.
//
// These warnings are no findings of status, since they would tell every reader which group to attack.
func (s *Service) unsafeSecrets(view *fsm.View, fleet *slimcppb.FleetConfig, groups ...string) (lines []string) {
	if fleet.GetRegistrationAuth() != fsm.SharedSecret {
		return nil
	}
	asked := map[string]bool{}
	for _, group := range groups {
		asked[group] = true
	}
	var shared []string
	for secret, holders := range s.holdersBySecret(view, fleet) {
		first := slices.IndexFunc(holders, func(group string) bool { return asked[group] })
		if first < 0 {
			continue
		}
		if len(holders) > 1 {
			shared = append(shared, fmt.Sprintf("groups %s have the same secret, so each can register and link as another: give each its own",
				strings.Join(bounded(holders, maxSharersNamed), ", ")))
		}
		if linkkey.Guessable(secret) {
			lines = append(lines, linkkey.GuessableText(holders[first]))
		}
	}
	slices.Sort(lines)
	slices.Sort(shared)
	return slices.Concat(bounded(lines, maxNamed), bounded(shared, maxNamed))
}

// groupsWithGivenSecret returns the groups whose secret a request spells out, and does not just keep.
func groupsWithGivenSecret(fleet *slimcppb.FleetConfig) (groups []string) {
	for _, secret := range fleet.GetSecrets() {
		if !secret.GetKeep() {
			groups = append(groups, secret.GetGroup())
		}
	}
	return groups
}

// holdersBySecret returns the sorted groups that have each secret. It leaves out old secrets, which are
// being replaced already.
func (s *Service) holdersBySecret(view *fsm.View, fleet *slimcppb.FleetConfig) map[string][]string {
	stored := map[string]*slimcppb.GroupSecret{}
	for _, secret := range fleet.GetSecrets() {
		stored[secret.GetGroup()] = secret
	}
	for secret, ofFile := range view.Secrets() {
		if !ofFile { // What a command has set hides the file's.
			stored[secret.Group] = secret.Proto()
		}
	}
	holders := map[string][]string{}
	for _, group := range slices.Sorted(maps.Keys(stored)) {
		if value, err := s.keyring.Decrypt(stored[group]); err == nil { // A missing key has a warning of its own.
			bare := input.Bare(string(input.Text(value)))
			holders[bare] = append(holders[bare], group)
		}
	}
	return holders
}

// logUnsafeSecrets covers the ways of setting a secret that have no answer to warn in: a replica's
// file, upstream's calls, a redemption, an import and a restore. It logs only when the warnings change.
func (s *Service) logUnsafeSecrets() {
	view := s.reader.View()
	lines := s.unsafeSecrets(view, view.Fleet(), view.SecretGroups()...)
	if text := strings.Join(lines, "\n"); s.loggedSecrets.Swap(text) != text {
		for _, line := range lines {
			s.logger.Warn("unsafe secret", "problem", line)
		}
	}
}
