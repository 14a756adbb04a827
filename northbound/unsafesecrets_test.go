package northbound

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth/caller"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	randomSecret = "u7Jq0mXcR2vB9kTzL5wHn8YdP3sGf6Ae1oKiVt4NxQw="
	typedSecret  = "changemechangemechangemechangeme"
)

func TestUnsafeSecretOfACommandGetsAWarning(t *testing.T) {
	f := fleetWithSecret(t)
	sites := slimcppb.NewSiteServiceClient(f.as(t, caller.Admin))
	for _, c := range []struct {
		group, secret string
		want          []string
	}{
		{"b", randomSecret, nil},
		{"c", randomSecret + "\n", []string{"groups b, c have the same secret"}},
		{"c", typedSecret, []string{"the secret of group c looks easy to guess"}},
		{"d", goodSecret, []string{"the secret of group d looks easy to guess", "groups a, d have the same secret"}},
		{"b", randomSecret, nil},
	} {
		answer, err := sites.SetSecret(t.Context(), &slimcppb.SetSecretRequest{Group: c.group, Secret: c.secret})
		if err != nil || !slices.EqualFunc(answer.GetNotes(), c.want, strings.HasPrefix) {
			t.Errorf("group %s with %q: %q, %v, want %q", c.group, c.secret, answer.GetNotes(), err, c.want)
		}
	}
}

func TestUnsafeSecretOfAFileGetsAWarning(t *testing.T) {
	preview, err := NewService(newFleet(t).options()).PreviewFleetConfig(handlerContext(), &slimcppb.PreviewFleetConfigRequest{Config: &slimcppb.FleetConfig{
		RegistrationAuth: fsm.SharedSecret,
		Secrets:          []*slimcppb.GroupSecret{secretOf("a", randomSecret), secretOf("b", randomSecret), secretOf("c", typedSecret)},
	}})
	said := strings.Join(preview.GetWarnings(), "\n")
	if err != nil || strings.Count(said, "easy to guess") != 1 || !strings.Contains(said, "group c looks") || !strings.Contains(said, "groups a, b have") {
		t.Errorf("the preview says %q, %v", said, err)
	}
}

func TestUnsafeSecretInTheStateIsLoggedOnceAndToldToNoReader(t *testing.T) {
	f := fleetWithSecret(t)
	var log strings.Builder
	options := f.options()
	options.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
	service := NewService(options)
	service.LogWarnings()
	service.LogWarnings()
	if strings.Count(log.String(), "group a looks easy to guess") != 1 || strings.Contains(log.String(), goodSecret) {
		t.Errorf("the log is %s", &log)
	}
	if status := f.convergence().String(); strings.Contains(status, "guess") {
		t.Errorf("status says %s", status)
	}
}
