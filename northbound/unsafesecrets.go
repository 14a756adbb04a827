package northbound

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/files/input"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
)

// maxSharersNamed bounds the groups that one warning about a shared secret lists.
const maxSharersNamed = 5

// unsafeSecretWarnings returns warnings about the secrets that would be guessable, or shared by several
// groups, under the configuration fleet. The secrets in fleet must be encrypted, as they are in the
// state. It checks only the secrets of the given groups.
//
// Status does not show these warnings, since they would tell everybody with the role reader which group
// to attack.
func (s *Service) unsafeSecretWarnings(view *fsm.View, fleet *slimcppb.FleetConfig, groups ...string) (lines []string) {
	if fleet.GetRegistrationAuth() != fsm.SharedSecret {
		return nil
	}
	asked := map[string]bool{}
	for _, group := range groups {
		asked[group] = true
	}
	var shared []string
	for secret, holders := range s.groupsBySecret(view, fleet) {
		first := slices.IndexFunc(holders, func(group string) bool { return asked[group] })
		if first < 0 {
			continue
		}
		if len(holders) > 1 {
			shared = append(shared, fmt.Sprintf("groups %s have the same secret, so each can register and link as another: give each its own",
				strings.Join(truncateLines(holders, maxSharersNamed), ", ")))
		}
		if linkkey.Guessable(secret) {
			lines = append(lines, linkkey.GuessableWarning(holders[first]))
		}
	}
	slices.Sort(lines)
	slices.Sort(shared)
	return slices.Concat(truncateLines(lines, maxWarningsPerKind), truncateLines(shared, maxWarningsPerKind))
}

// groupsWithGivenSecret returns the groups for which a request gives a secret's value, instead of
// keeping the stored one.
func groupsWithGivenSecret(fleet *slimcppb.FleetConfig) (groups []string) {
	for _, secret := range fleet.GetSecrets() {
		if !secret.GetKeep() {
			groups = append(groups, secret.GetGroup())
		}
	}
	return groups
}

// groupsBySecret returns the sorted groups that have each secret. It leaves out old secrets, which are
// being replaced already.
func (s *Service) groupsBySecret(view *fsm.View, fleet *slimcppb.FleetConfig) map[string][]string {
	stored := view.SecretsUnder(fleet)
	holders := map[string][]string{}
	for _, group := range slices.Sorted(maps.Keys(stored)) {
		if value, err := s.keyring.Decrypt(stored[group]); err == nil { // a missing encryption key has a warning of its own
			bare := input.BareSecret(value)
			holders[bare] = append(holders[bare], group)
		}
	}
	return holders
}

// logUnsafeSecrets logs warnings about guessable or shared secrets. It covers the secrets whose source
// gets no such warning in a response: a replica's configuration file, calls of upstream's API, a
// redeemed invitation, an import and a restore. It logs only when the warnings change.
func (s *Service) logUnsafeSecrets() {
	view := s.reader.View()
	lines := s.unsafeSecretWarnings(view, view.Fleet(), view.SecretGroups()...)
	if text := strings.Join(lines, "\n"); s.lastSecretsWarning.Swap(text) != text {
		for _, line := range lines {
			s.logger.Warn("unsafe secret", "problem", line)
		}
	}
}
