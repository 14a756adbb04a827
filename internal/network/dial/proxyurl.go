package dial

import (
	"cmp"
	"errors"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// errProxyURL is the error for an invalid proxy URL. It omits the URL, which may contain a password.
var errProxyURL = errors.New("accepted are http://HOST:PORT and https://HOST:PORT, also with USER:PASSWORD@ before the host")

var (
	// proxyURL matches any text. Its groups are the scheme, the login with its @, and the rest.
	proxyURL      = regexp.MustCompile(`(?s)^(?:([A-Za-z][A-Za-z0-9+.-]*)://)?(.*@)?(.*)$`)
	percentEscape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)
)

// parseProxy reads the URL of a proxy as people write it for curl. The scheme may be missing, and the
// login need not be percent-encoded: CORP\site:50%@proxy:3128 has the user CORP\site and the password
// 50%. url.Parse rejects such a login, so it is given the URL without the login.
func parseProxy(text string) (*url.URL, error) {
	parts := proxyURL.FindStringSubmatch(strings.TrimSpace(text))
	at, err := url.Parse(cmp.Or(parts[1], "http") + "://" + parts[3])
	if err != nil || at.Hostname() == "" {
		return nil, errProxyURL
	}
	if login, ok := strings.CutSuffix(parts[2], "@"); ok {
		user, password, _ := strings.Cut(login, ":")
		at.User = url.UserPassword(unescape(user), unescape(password))
	}
	return at, nil
}

// unescape decodes percent escapes, and keeps any percent sign that starts no valid escape.
func unescape(text string) string {
	return percentEscape.ReplaceAllStringFunc(text, func(found string) string {
		code, _ := strconv.ParseUint(found[1:], 16, 8) // The pattern matches only two hex digits.
		return string([]byte{byte(code)})
	})
}

// parseTunnelProxy is like parseProxy, but accepts only http and https proxies, which support CONNECT.
func parseTunnelProxy(text string) (*url.URL, error) {
	at, err := parseProxy(text)
	if err == nil && at.Scheme != "http" && at.Scheme != "https" {
		return nil, errProxyURL
	}
	return at, err
}
