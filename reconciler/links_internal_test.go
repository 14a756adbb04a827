package reconciler

import (
	"testing"
)

// What nodes say about a connection that they do not have, by release and command.
func TestConnectionMissing(t *testing.T) {
	for text, want := range map[string]bool{
		"Connection with link_id 5f3c not found": true,
		"connection not found":                   true,
		"No such connection: 7":                  true,
		"":                                       false,
		"link_id cannot be empty":                false,
		"name not found":                         false,
		"Connection failed: configuration error": false,
		"Failed to subscribe: subscription ack timed out":                                  false,
		"Failed to unsubscribe: ack rejected by datapath: subscription id not found: 4711": false,
		"subscription of connection 7 not found":                                           false,
	} {
		if got := isConnectionMissing(text); got != want {
			t.Errorf("%q says that the connection is missing: %v", text, got)
		}
	}
}
