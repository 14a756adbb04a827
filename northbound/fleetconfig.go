package northbound

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/segmenttemplate"
)

// maxFleetBytes leaves a command room for its other fields.
const maxFleetBytes = cluster.MaxCommandBytes - 512

// ApplyFleetConfig makes a fleet configuration the active one (protocol T1, T2).
// The document is complete: what it leaves out is not taken from the active one.
// One that equals the active one changes nothing. One that takes away what is not
// taken away by accident is refused unless it is forced.
func (s *Service) ApplyFleetConfig(ctx context.Context, request *slimcppb.ApplyFleetConfigRequest) (*slimcppb.ApplyFleetConfigResponse, error) {
	wanted := request.GetConfig()
	response := &slimcppb.ApplyFleetConfigResponse{}
	subject := []any{
		"segments", len(wanted.GetTopology().GetSegments()),
		"registration_auth", wanted.GetRegistrationAuth(),
		"secrets", len(wanted.GetSecrets()),
	}
	if rules := wanted.GetNames().GetRules(); len(rules) > 0 {
		subject = append(subject, "name_rules", len(rules))
	}
	if request.GetForce() {
		subject = append(subject, "force", true)
	}
	set := &slimcppb.SetFleetConfig{IfIndex: request.GetIfIndex()}
	command := &slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: set}}
	result, err := s.mutate(ctx, mutation{
		action:  fleetdoc.Action,
		subject: subject,
		refused: checkFleetConfig(wanted),
		fresh:   true, // an older view may lack the nodes and links that would be lost
		judge: func(view *fsm.View) error {
			if err := checkSchema(view, wanted); err != nil {
				return err
			}
			wanted, err := s.keyring.EncryptFleet(view, wanted)
			if err != nil {
				return err
			}
			set.Config = wanted
			again := request.GetForce() && view.Rendered().GetError() != ""
			if fleetdoc.Equal(view.Fleet(), wanted) && !again {
				return errUnchanged
			}
			if read := request.GetIfIndex(); read != 0 && read != view.FleetRevision() {
				return fsm.ErrFleetChanged
			}
			rendered, err := renderForLog(ctx, view, wanted)
			if err != nil {
				return err
			}
			set.Rendered = rendered
			command.Schema, _ = fsm.FleetSchema(wanted)
			change := view.FleetChange(wanted, rendered)
			response.Changed, response.Keys = true, fleetdoc.Compare(view.Fleet(), wanted)
			if summary := fleetdoc.Summary(response.GetKeys()); proto.Size(set)+len(summary) <= maxFleetBytes {
				command.Caller.Subject = subjectText(subject) + summary
			}
			response.Changes = append(change.Lines(), diagnose.CaseMismatches(view, wanted).Texts()...)
			if losses := change.Losses(); len(losses) > 0 && view.FleetRevision() > 0 && !request.GetForce() {
				return refusal(errNeedsForce, "it needs --force: %s", strings.Join(losses, "; "))
			}
			return nil
		},
		command: command,
	})
	response.Index = result.Index
	return response, err
}

// PreviewFleetConfig says what ApplyFleetConfig would change.
func (s *Service) PreviewFleetConfig(ctx context.Context, request *slimcppb.PreviewFleetConfigRequest) (*slimcppb.PreviewFleetConfigResponse, error) {
	wanted := request.GetConfig()
	if err := checkFleetConfig(wanted); err != nil {
		return nil, s.statusOf(err)
	}
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	if wanted, err = s.keyring.EncryptFleet(view, wanted); err != nil {
		return nil, s.statusOf(err)
	}
	if err := checkSchema(view, wanted); err != nil {
		return nil, s.statusOf(err)
	}
	response := &slimcppb.PreviewFleetConfigResponse{Index: view.Index()}
	rendered := view.Rendered()
	if !fleetdoc.Equal(view.Fleet(), wanted) {
		if rendered, err = renderForLog(ctx, view, wanted); err != nil {
			return nil, s.statusOf(err)
		}
		change := view.FleetChange(wanted, rendered)
		response.Changed, response.Keys = true, fleetdoc.Compare(view.Fleet(), wanted)
		response.Changes = append(change.Lines(), diagnose.CaseMismatches(view, wanted).Texts()...)
		if view.FleetRevision() > 0 {
			response.Losses = change.Losses()
		}
	}
	response.Warnings = slices.Concat(fleetdoc.Warnings(view, wanted, rendered),
		s.unsafeSecrets(view, wanted, groupsWithGivenSecret(request.GetConfig())...),
		hiddenSecrets(view, wanted, ""), bounded(diagnose.Readmission(s.input(view), wanted, "").Texts(), maxNamed))
	if active := cmp.Or(view.Fleet().GetRegistrationAuth(), fsm.NoAuth); wanted.GetRegistrationAuth() != active {
		response.Warnings = append(response.Warnings, "a replica whose own file has a topology with another registration_auth takes no nodes until that file is changed and reloaded")
	}
	return response, nil
}

// GetFleetConfig returns the active fleet configuration as ApplyFleetConfig takes it unchanged.
// Of a secret it tells only that there is one.
func (s *Service) GetFleetConfig(ctx context.Context, _ *slimcppb.GetFleetConfigRequest) (*slimcppb.GetFleetConfigResponse, error) {
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	if view.FleetRevision() == 0 {
		return nil, status.Error(codes.Unavailable, "no replica has submitted a fleet configuration yet")
	}
	return fleetdoc.Show(view), nil
}

// renderForLog is RenderSegments that also refuses what the log would not take, so that a preview
// fails where the change would.
func renderForLog(ctx context.Context, view *fsm.View, wanted *slimcppb.FleetConfig) (*slimcppb.RenderedSegments, error) {
	rendered, err := RenderSegments(ctx, view, wanted)
	if size := proto.Size(wanted) + proto.Size(rendered); err == nil && size > maxFleetBytes {
		err = fmt.Errorf("the fleet configuration has %d bytes: accepted are %d", size, maxFleetBytes)
	}
	if err != nil {
		return nil, argumentError("%v", err)
	}
	return rendered, nil
}

// RenderSegments renders the template of a document, if it has one, for the groups that
// there are. It is an error if the segments, rendered or not, are too many for them.
func RenderSegments(ctx context.Context, view *fsm.View, config *slimcppb.FleetConfig) (*slimcppb.RenderedSegments, error) {
	if err := view.CheckTopology(config.GetTopology()); err != nil {
		return nil, err
	}
	groups := view.TemplateGroups()
	if !fsm.UsesTemplate(config) || len(groups) == 0 {
		return nil, nil
	}
	source := config.GetTopology().GetSegmentsTemplate()
	segments, err := segmenttemplate.Segments(ctx, source, groups)
	if err != nil {
		return nil, err
	}
	return fsm.NewRenderedSegments(source, groups, segments)
}

// checkFleetConfig refuses what no file could say.
func checkFleetConfig(config *slimcppb.FleetConfig) error {
	if config == nil {
		return argumentError("config must not be empty")
	}
	if config.GetRegistrationAuth() == "" {
		return argumentError("registration_auth \"\": accepted are %q, %q and %q", fsm.NoAuth, fsm.SharedSecret, fsm.SPIREAuth)
	}
	for _, secret := range config.GetSecrets() {
		if secret.GetKeyId() != "" || secret.GetOld().GetKeyId() != "" {
			return argumentError("secrets: key_id must be empty: the replica encrypts secrets itself")
		}
		if secret.GetKeep() && len(secret.GetSecret()) > 0 {
			return argumentError("secrets: keep and secret exclude each other")
		}
	}
	if problems := fsm.FleetProblems(fleetdoc.WithStandIns(config)); len(problems) > 0 {
		return argumentError("%s", problems[0])
	}
	if fsm.UsesTemplate(config) {
		if _, err := segmenttemplate.Parse(config.GetTopology().GetSegmentsTemplate()); err != nil {
			return argumentError("%v", err)
		}
	}
	return nil
}

// checkSchema refuses keys that the cluster would not act on yet.
func checkSchema(view *fsm.View, config *slimcppb.FleetConfig) error {
	if schema, key := fsm.FleetSchema(config); view.ActiveSchema() < schema {
		return refusal(fsm.ErrInactiveSchema, "%s needs schema %d: run slim-cp cluster finalize-upgrade first", key, schema)
	}
	return nil
}
