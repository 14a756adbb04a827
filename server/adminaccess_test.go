package server

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// A caller gets on the admin listener what the northbound listener would give.
func TestAdminListenerAsksAsTheNorthbound(t *testing.T) {
	a := authority.New(t)
	a.Issue(t, "joe")
	a.Issue(t, "ada")
	const (
		users = `auth: {type: basic, users: {ada: a, joe: j, eve: e}}, `
		roles = `roles: {admin: {names: [ada]}, reader: {names: [joe]}}`
		plain = `tls: {insecure: true}, `
		open  = `metadata: open, ` // stands for all addresses
	)
	secured := fmt.Sprintf("tls: {source: %s}, ", a.Issue(t, "cp"))
	mutual := fmt.Sprintf("tls: {source: %s, client_ca: {type: file, path: %q}}, ", a.Issue(t, "cp2"), a.CA())
	hosts := map[bool]string{false: "127.0.0.1", true: "0.0.0.0"}
	type visit struct {
		tls        *tls.Config
		user, host string
		want       string // the statuses of a probe, the page, metrics, the console's data, a profile
	}
	for name, test := range map[string]struct {
		north   []string
		exposed bool // the admin listener
		visits  []visit
	}{
		"nobody is asked": {[]string{plain}, false, []visit{{want: "200 200 200 200 200"}, {tls: a.Trust(), want: "0 0 0 0 0"}}},
		"other hosts": {[]string{plain + open}, true, []visit{
			{want: "200 200 200 200 403"}, {host: "cp-1", want: "200 200 200 200 403"}, {host: "evil.example:80", want: "200 200 200 403 403"},
			{host: "proxy.example", want: "200 200 200 200 403"},
		}},
		"wider than the northbound":    {[]string{plain}, true, []visit{{want: "200 200 200 403 403"}}},
		"wider than one address":       {[]string{plain + "proxies: [10.0.0.1]"}, true, []visit{{want: "200 200 200 403 403"}}},
		"wider than a plaintext login": {[]string{plain + users}, true, []visit{{user: "ada:a@", want: "200 200 403 403 403"}}},
		"passwords": {[]string{plain, plain + open + users + roles}, true, []visit{
			{want: "200 200 401 401 401"}, {user: "ada:j@", want: "200 200 401 401 401"}, {user: "eve:e@", want: "200 200 403 403 403"},
			{user: "joe:j@", want: "200 200 200 200 403"}, {user: "ada:a@", want: "200 200 200 200 200"},
		}},
		"the local listener counts locally": {[]string{mutual + open, plain}, false, []visit{{want: "200 200 200 200 200"}}},
		"passwords need TLS": {[]string{secured + users + roles}, false, []visit{
			{user: "ada:a@", want: "200 200 403 403 403"}, {tls: a.Trust(), user: "ada:a@", host: "cp.example", want: "200 200 200 200 200"},
		}},
		"certificates": {[]string{mutual + open + roles}, false, []visit{
			{want: "200 200 403 403 403"}, {tls: a.Trust(), want: "0 0 0 0 0"},
			{tls: a.Client(t, "joe"), want: "200 200 200 200 403"}, {tls: a.Client(t, "ada"), want: "200 200 200 200 200"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			yaml := "northbound:"
			for _, keys := range test.north {
				yaml += fmt.Sprintf("\n- {endpoint: \"%s:%d\", %s}", hosts[strings.Contains(keys, open)], process.FreePort(t), keys)
			}
			options, port := lone(t, yaml), process.FreePort(t)
			options.Config.Admin.Enabled = true
			options.Config.Admin.Endpoint.Address = fmt.Sprintf("%s:%d", hosts[test.exposed], port)
			serving(t, options)
			for i, v := range test.visits {
				var got []string
				for _, path := range []string{"livez", "console/", "metrics", "console/api/nodes", "debug/pprof/cmdline"} {
					got = append(got, fmt.Sprint(statusOf(t, v.tls, v.host, fmt.Sprintf("%s127.0.0.1:%d/%s", v.user, port, path))))
				}
				if strings.Join(got, " ") != v.want {
					t.Errorf("visit %d: %v, want %s", i, got, v.want)
				}
			}
		})
	}
}

func TestConsoleShowsTheAuditListToOperatorsOnly(t *testing.T) {
	options, port := lone(t, fmt.Sprintf(`northbound: {endpoint: "127.0.0.1:%d", tls: {insecure: true}, auth: {type: basic, users: {ada: a, joe: j}},
  roles: {operator: {names: [ada]}, reader: {names: [joe]}}}`, process.FreePort(t))), process.FreePort(t)
	options.Config.Admin.Enabled = true
	options.Config.Admin.Endpoint.Address = fmt.Sprintf("127.0.0.1:%d", port)
	serving(t, options)
	for _, visit := range []struct {
		user, path string
		want       int
	}{
		{"", "audit", 401}, {"ada:a@", "audit", 200}, {"joe:j@", "events", 200}, {"joe:j@", "audit", 403},
		{"joe:j@", "%61udit", 403}, {"joe:j@", "audit/", 404},
	} {
		if got := statusOf(t, nil, "", fmt.Sprintf("%s127.0.0.1:%d/console/api/%s", visit.user, port, visit.path)); got != visit.want {
			t.Errorf("%+v: %d", visit, got)
		}
	}
}

// statusOf returns 0 if there is no answer.
func statusOf(t *testing.T, security *tls.Config, host, url string) int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if request.Host = host; security != nil {
		request.URL.Scheme = "https"
	}
	if host == "proxy.example" {
		request.Header.Set("Sec-Fetch-Site", "same-origin")
	}
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: security, DisableKeepAlives: true, ForceAttemptHTTP2: true}}
	response, err := client.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	if asks := response.Header.Get("WWW-Authenticate"); strings.HasPrefix(asks, "Basic ") != (response.StatusCode == http.StatusUnauthorized) {
		t.Errorf("%s: %s, and it asks for %q", url, response.Status, asks)
	}
	return response.StatusCode
}

func TestAdminListenerOnTheSameAddressIsNotWider(t *testing.T) {
	var settings config.Config
	settings.Admin.Endpoint = config.Endpoint{Network: "tcp", Address: "192.0.2.1:1"}
	for north, want := range map[string]bool{"192.0.2.1:2": false, "0.0.0.0:2": false, "192.0.2.2:2": true} {
		if got := adminIsMoreExposed(&settings, config.Listener{Endpoint: config.Endpoint{Network: "tcp", Address: north}}); got != want {
			t.Errorf("wider than %s: %v", north, got)
		}
	}
}
