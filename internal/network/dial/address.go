package dial

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// Scheme is the URL scheme of an endpoint, which determines whether TLS is used.
type Scheme int

// An endpoint has no scheme, http or https.
const (
	SchemeNone Scheme = iota
	SchemePlain
	SchemeTLS
)

// unixScheme is the prefix of a Unix socket's endpoint. The path follows it.
const unixScheme = "unix://"

var errEndpoint = errors.New("accepted are HOST:PORT, http://HOST:PORT, https://HOST:PORT and unix:///PATH, " +
	"or several with commas between them; an IPv6 address needs brackets")

// Parse splits an endpoint into address and scheme. With a scheme the port may be omitted, and defaults
// to 80 or 443.
func Parse(text string) (string, Scheme, error) {
	if path, unix := strings.CutPrefix(text, unixScheme); unix {
		if !strings.HasPrefix(path, "/") || strings.ContainsAny(path, "?#") {
			return "", SchemeNone, errEndpoint
		}
		return text, SchemeNone, nil
	}
	if !strings.Contains(text, "://") {
		return text, SchemeNone, CheckAddress(text)
	}
	parsed, err := url.Parse(text)
	if err != nil || parsed.Hostname() == "" || hasMoreThanAddress(parsed) {
		return "", SchemeNone, errEndpoint
	}
	switch parsed.Scheme {
	case "http":
		address := net.JoinHostPort(parsed.Hostname(), cmp.Or(parsed.Port(), "80"))
		return address, SchemePlain, CheckAddress(address)
	case "https":
		address := net.JoinHostPort(parsed.Hostname(), cmp.Or(parsed.Port(), "443"))
		return address, SchemeTLS, CheckAddress(address)
	default:
		return "", SchemeNone, errEndpoint
	}
}

func hasMoreThanAddress(parsed *url.URL) bool {
	return strings.Trim(parsed.Path, "/") != "" || parsed.RawQuery != "" || parsed.User != nil
}

// CheckAddress returns an error unless an address is HOST:PORT.
func CheckAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || strings.ContainsAny(host, "/@ ") {
		return errEndpoint
	}
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
		return errEndpoint
	}
	return nil
}

// IsUnix reports whether an address is that of a Unix socket.
func IsUnix(address string) bool { return strings.HasPrefix(address, unixScheme) }

// Authority returns the :authority of gRPC calls for the setting "origin", which may be a host or a URL.
func Authority(origin string) (string, error) {
	if !strings.Contains(origin, "://") {
		return origin, nil
	}
	parsed, err := url.Parse(origin)
	if err != nil {
		return "", fmt.Errorf("origin: %w", err)
	}
	return parsed.Host, nil
}
