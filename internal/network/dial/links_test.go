package dial

import (
	"net/url"
	"testing"
)

func TestNodeAndOtherProgramsReadTheProxyVariables(t *testing.T) {
	const direct, anonymous, loggedIn = "directly", "without a login", "with a login"
	way := func(proxy *Proxy, err error) string {
		switch {
		case err != nil:
			return err.Error()
		case proxy == nil:
			return direct
		case proxy.HasLogin():
			return loggedIn
		}
		return anonymous
	}
	for environment, want := range map[string]struct{ node, others string }{
		"":                                      {direct, direct},
		"HTTP_PROXY=u:p@proxy":                  {direct, direct},
		"NO_PROXY=*.test":                       {direct, direct},
		"HTTPS_PROXY=proxy":                     {anonymous, anonymous},
		"HTTPS_PROXY=http://u:p@proxy":          {anonymous, loggedIn},
		"all_proxy=http://u:p@proxy":            {anonymous, loggedIn},
		"HTTPS_PROXY=proxy ALL_PROXY=u:p@all":   {anonymous, anonymous},
		"https_proxy=proxy HTTPS_PROXY=u:p@up":  {anonymous, anonymous},
		"HTTPS_PROXY=proxy NO_PROXY=*":          {direct, direct},
		"HTTPS_PROXY=proxy NO_PROXY=a,.test":    {direct, direct},
		"HTTPS_PROXY=proxy NO_PROXY=hub.test":   {direct, direct},
		"HTTPS_PROXY=proxy NO_PROXY=b.test,::1": {anonymous, anonymous},
		"HTTPS_PROXY=proxy NO_PROXY=a,*.test":   {anonymous, direct},
		"HTTPS_PROXY=proxy no_proxy=hub.test:1": {anonymous, direct},
		"HTTPS_PROXY=socks5://u:p@proxy":        {"HTTPS_PROXY: " + errProxyURL.Error(), "HTTPS_PROXY: " + errProxyURL.Error()},
	} {
		setProxies(t, environment)
		hub := &url.URL{Scheme: "https", Host: "hub.test:1"}
		node, others := way(NodeProxy(t.Context(), hub)), way(LinkProxy(t.Context(), hub))
		if node != want.node || others != want.others || NodeMisreadsProxy() != (node != others) {
			t.Errorf("%q: a node dials %s, others %s; misread: %t", environment, node, others, NodeMisreadsProxy())
		}
	}
}
