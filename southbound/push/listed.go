package push

import "strings"

// A node lists the settings with which it has dialled a connection, as compact JSON.
const (
	keepaliveKey  = `"keepalive":{`
	keepaliveOnly = "{" + keepaliveKey + "}}"
)

// HasKeepalive reports whether a connection's settings, as sent or as listed, have a keepalive.
func HasKeepalive(config string) bool { return strings.Contains(config, keepaliveKey) }

// BriefConfig cuts the settings of a listed connection down to what HasKeepalive reads. The result
// is never empty, since a replica of 0.2.0 leaves the settings out.
func BriefConfig(config string) string {
	if HasKeepalive(config) {
		return keepaliveOnly
	}
	return "{}"
}
