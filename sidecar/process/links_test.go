package process

import (
	"context"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/sidecar/links"
	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
	testprocess "github.com/slim-cp/slim-cp/test/rig/process"
)

func TestEachCountOfWaitsHasItsMetric(t *testing.T) {
	registry := prometheus.NewRegistry()
	counts := routewait.Counts{Delayed: 3, Expired: 2, Skipped: 1, Echoes: 4}
	registry.MustRegister(routeWaitMetrics(func() routewait.Counts { return counts })...)
	families, err := registry.Gather()
	got := map[string]float64{}
	for _, family := range families {
		_, name, _ := strings.Cut(family.GetName(), "_sidecar_")
		got[name] = family.GetMetric()[0].GetCounter().GetValue()
	}
	want := map[string]float64{
		"route_waits_total": 3, "route_waits_expired_total": 2, "route_waits_skipped_total": 1, "channel_echoes_total": 4,
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestHubCountsWaitsUnlessTheyAreSwitchedOff(t *testing.T) {
	for want, setting := range map[bool]*bool{true: nil, false: new(false)} {
		ctx, stop := context.WithCancel(t.Context())
		admin, page := testprocess.Loopback(testprocess.FreePort(t)), ""
		err := Run(ctx, Options{
			Logger: hclog.NewNullLogger(), Dir: t.TempDir(), Listen: testprocess.Loopback(0), Admin: admin,
			LinkSettings: links.Settings{MTLS: true, Listen: testprocess.Loopback(0), WaitForRoutes: setting},
			RunInBackground: func(ctx context.Context) {
				defer stop()
				var err error
				if page, err = metricsAt(ctx, admin); err != nil {
					t.Error(err)
				}
			},
		})
		if got := strings.Contains(page, "route_waits_total 0"); err != nil || got != want {
			t.Errorf("waits are counted: %t, want %t; the error is %v", got, want, err)
		}
	}
}

func metricsAt(ctx context.Context, address string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		return "", err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	return string(page), err
}
