package admin_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// A proxy publishes the listener below /slim/, and takes that prefix off.
func TestRedirectsKeepThePrefixOfAProxy(t *testing.T) {
	listener := listen(t, "tcp", "127.0.0.1")
	serve(t, listener, 10, prometheus.NewRegistry())
	for path, want := range map[string]string{
		"/": "/console/", "/console": "/console/", "/console?a=b": "/console/?a=b", "/debug/pprof": "/debug/pprof/",
		"/console/api": "/console/api/", "/console//x": "/console/x",
	} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+listener.Addr().String()+path, nil)
		response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		asked, _ := url.Parse("/slim" + path)
		if got, err := asked.Parse(response.Header.Get("Location")); err != nil || got.String() != "/slim"+want {
			t.Errorf("%s leads to %v, %v", asked, got, err)
		}
	}
}
