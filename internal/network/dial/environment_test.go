package dial

import (
	"crypto/tls"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// proxyReaders are the ways in which the proxy for https://hub.test:1 is found in the environment.
func proxyReaders(t *testing.T) map[string]func() (*Proxy, error) {
	t.Helper()
	to, hub := Endpoint{Address: "hub.test:1", TLS: &tls.Config{}}, &url.URL{Scheme: "https", Host: "hub.test:1"}
	return map[string]func() (*Proxy, error){
		"fallback": func() (*Proxy, error) { return new(ProxySettings).fallbackProxy(t.Context(), to) },
		"block":    func() (*Proxy, error) { return new(ProxySettings).ProxyFor(t.Context(), to, new([]string)) },
		"link":     func() (*Proxy, error) { return LinkProxy(t.Context(), hub) },
		"HTTP": func() (*Proxy, error) {
			at, err := RequestProxy(&http.Request{URL: hub})
			if at == nil {
				return nil, err
			}
			return linkProxyAt(t.Context(), at)
		},
	}
}

func TestLoginOfAProxyIsTakenAsTyped(t *testing.T) {
	for typed, want := range map[string][2]string{
		`http://CORP\site:walnut`:  {`CORP\site`, "walnut"},
		`CORP\site:walnut`:         {`CORP\site`, "walnut"},
		"http://CORP%5Csite:w%40t": {`CORP\site`, "w@t"},
		"http://site:walnut^1":     {"site", "walnut^1"},
		"http://site:wal%21nut%":   {"site", "wal!nut%"},
		"http://a@corp:w@l:nut":    {"a@corp", "w@l:nut"},
		"http://site:12/3#4?5":     {"site", "12/3#4?5"},
		"http://site:wäl nut":      {"site", "wäl nut"},
		" http://site:walnut":      {"site", "walnut"},
		"site:wal://nut":           {"site", "wal://nut"},
	} {
		setProxies(t, "")
		t.Setenv("HTTPS_PROXY", typed+"@proxy.test:3128")
		readers := proxyReaders(t)
		readers["setting"] = func() (*Proxy, error) {
			return (&ProxySettings{URL: typed + "@proxy.test:3128"}).ProxyFor(t.Context(), Endpoint{Address: "hub.test:1"}, new([]string))
		}
		for name, read := range readers {
			proxy, err := read()
			if proxy == nil || proxy.address != "proxy.test:3128" || proxy.headers.Get("Proxy-Authorization") != BasicAuthHeader(want[0], want[1]) {
				t.Errorf("%s reads %q as %+v, %v", name, typed, proxy, err)
			}
		}
	}
}

func TestUnreadableProxyVariableIsNamedWithoutItsPassword(t *testing.T) {
	for _, value := range []string{"http://site:walnut@proxy:port", "http://site:walnut@", "http://site:walnut@pro^xy", "http://site:walnut", "ftp://site:walnut@proxy"} {
		for _, variable := range []string{"HTTPS_PROXY", "https_proxy"} {
			setProxies(t, variable+"="+value)
			for name, read := range proxyReaders(t) {
				if _, err := read(); err == nil || !strings.Contains(err.Error(), variable) || strings.Contains(err.Error(), "walnut") {
					t.Errorf("%s says of %s=%s: %v", name, variable, value, err)
				}
			}
			t.Setenv("NO_PROXY", ".test")
			for name, read := range proxyReaders(t) {
				if proxy, err := read(); proxy != nil || err != nil {
					t.Errorf("%s gives an exempt host %+v, %v", name, proxy, err)
				}
			}
		}
	}
}

func TestRequestsPreferTheVariablesInUpperCase(t *testing.T) {
	setProxies(t, "HTTPS_PROXY=upper:1 https_proxy=lower:1 NO_PROXY=a.test no_proxy=hub.test")
	if at, err := RequestProxy(&http.Request{URL: &url.URL{Scheme: "https", Host: "hub.test"}}); at == nil || at.Host != "upper:1" {
		t.Errorf("got %v, %v", at, err)
	}
}

func TestRequestsMayUseSOCKS(t *testing.T) {
	for _, proxy := range []string{"socks5://proxy.test:1080", "socks5h://site:walnut@proxy.test:1080"} {
		setProxies(t, "HTTPS_PROXY="+proxy)
		if at, err := RequestProxy(&http.Request{URL: &url.URL{Scheme: "https", Host: "hub.test"}}); at == nil || at.String() != proxy {
			t.Errorf("%s: got %v, %v", proxy, at, err)
		}
	}
}
