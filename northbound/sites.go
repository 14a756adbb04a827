package northbound

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/caller"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxSitePeriod bounds how long an old secret or an invitation lives.
const maxSitePeriod = 365 * 24 * time.Hour

// changeSite is mutate for a change of who may register. Where a file manages the topology, only
// an admin could do that before, and anonymous callers are operators by default.
func (s *Service) changeSite(ctx context.Context, m mutation) error {
	judge := m.judge
	m.command.Schema = fsm.WitnessSchema
	m.fresh, m.judge = true, func(view *fsm.View) error {
		if view.ConfigManaged() {
			method, _ := grpc.Method(ctx)
			admitted := func(ctx context.Context) (caller.Caller, error) { c, _ := caller.FromContext(ctx); return c, nil }
			if _, err := (guarded{service: s, callerOf: admitted}).require(ctx, method, caller.Admin); err != nil {
				return refusal(errRole, "a file manages the topology, so %s", status.Convert(err).Message())
			}
		}
		return cmp.Or(needSchema(view, fsm.WitnessSchema), judge(view))
	}
	_, err := s.mutate(ctx, m)
	return err
}

// needSecrets refuses what only registration by shared secrets has.
func needSecrets(view *fsm.View) error {
	if kind := view.Fleet().GetRegistrationAuth(); kind != fsm.SharedSecret {
		return refusal(errState, "this needs topology.registration_auth of type %s, and it is %s", fsm.SharedSecret, cmp.Or(kind, fsm.NoAuth))
	}
	return nil
}

func checkSecret(secret string) error {
	if len(secret) < fsm.MinSecretBytes {
		return argumentError("the secret is too short: it must have at least %d bytes", fsm.MinSecretBytes)
	}
	return nil
}

func checkPeriod(period time.Duration) error {
	if period <= 0 || period > maxSitePeriod {
		return argumentError("a time of %v: accepted is up to a year", period)
	}
	return nil
}

// SetSecret is AddDomain for any topology, and can keep the old secret valid.
func (s *Service) SetSecret(ctx context.Context, request *slimcppb.SetSecretRequest) (*slimcppb.SiteChange, error) {
	group, keepOld := request.GetGroup(), time.Duration(request.GetKeepOldNanos())
	if keepOld == 0 && s.reader.View().ActiveSchema() < fsm.WitnessSchema {
		_, err := s.AddDomain(ctx, &controlplanepb.AddDomainRequest{DomainName: group, Secret: request.GetSecret()})
		return &slimcppb.SiteChange{}, err
	}
	add := &slimcppb.AddGroup{AnyTopology: true, KeepOldNanos: int64(keepOld)}
	m := mutation{
		action: "add group", subject: []any{"group", group},
		refused: cmp.Or(checkSecretGroup(group), checkSecret(request.GetSecret())),
		judge: func(view *fsm.View) (err error) {
			if err = needSecrets(view); err == nil || view.MaySetSecret(group) == nil {
				add.Secret, err = s.keyring.Encrypt(view, group, []byte(request.GetSecret()))
			}
			return err
		},
		command: &slimcppb.Command{Payload: &slimcppb.Command_AddGroup{AddGroup: add}},
	}
	if keepOld != 0 {
		m.subject, m.refused = append(m.subject, "keep_old", keepOld), cmp.Or(m.refused, checkPeriod(keepOld))
	}
	if err := s.changeSite(ctx, m); err != nil {
		return nil, err
	}
	view, err := s.read(ctx)
	if err != nil {
		return &slimcppb.SiteChange{}, nil //nolint:nilerr // The change is made, and status or the log has the same notes.
	}
	notes := bounded(diagnose.Readmission(s.input(view), view.Fleet(), group).Texts(), maxNamed)
	return &slimcppb.SiteChange{Notes: slices.Concat(
		s.unsafeSecrets(view, view.Fleet(), group), notes, hiddenSecrets(view, view.Fleet(), group), stillOut(view, group),
	)}, nil
}

// RemoveSecret is RemoveDomain for any topology.
func (s *Service) RemoveSecret(ctx context.Context, request *slimcppb.RemoveSecretRequest) (*slimcppb.SiteChange, error) {
	group, response := request.GetGroup(), &slimcppb.SiteChange{}
	if s.reader.View().ActiveSchema() < fsm.WitnessSchema {
		_, err := s.RemoveDomain(ctx, &controlplanepb.RemoveDomainRequest{DomainName: group})
		return response, err
	}
	return response, s.changeSite(ctx, mutation{
		action: "remove group", subject: []any{"group", group}, refused: checkSecretGroup(group),
		judge: func(view *fsm.View) error {
			response.Notes = bounded(append(transitNote(view, group), cutOffNotes(view, group, "")...), maxNamed)
			if secretIn(view.Fleet(), group) != nil {
				response.Notes = append(response.Notes, "delete its secret in the file too: the next change of the file would let the group in again")
			}
			return needSecrets(view)
		},
		command: &slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: group, AnyTopology: true}}},
	})
}

func secretIn(fleet *slimcppb.FleetConfig, group string) *slimcppb.GroupSecret {
	for _, secret := range fleet.GetSecrets() {
		if secret.GetGroup() == group {
			return secret
		}
	}
	return nil
}

// hiddenSecrets says where a fleet configuration, in its stored form, does not decide a secret since
// a command has set one. Without a group it looks at all.
func hiddenSecrets(view *fsm.View, fleet *slimcppb.FleetConfig, group string) (lines []string) {
	for own, ofFile := range view.Secrets() {
		if ofFile || group != "" && own.Group != group || fleet.GetRegistrationAuth() != fsm.SharedSecret {
			continue
		}
		switch given := secretIn(fleet, own.Group); {
		case given != nil && !bytes.Equal(given.GetSecret(), own.Value):
			lines = append(lines, fmt.Sprintf("the secret that a command has given group %s hides the one in the file", own.Group))
		case given == nil && secretIn(view.Fleet(), own.Group) != nil:
			lines = append(lines, fmt.Sprintf(`group %s keeps the secret that a command has given it: "slim-cp group remove" drops that`, own.Group))
		}
	}
	return bounded(lines, maxNamed)
}
