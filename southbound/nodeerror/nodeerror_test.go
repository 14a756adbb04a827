package nodeerror

import "testing"

// What nodes say, by release and command.
func TestKindOf(t *testing.T) {
	for text, want := range map[string]Kind{
		"Connection with link_id 5f3c not found":          NoConnection,
		"connection not found":                            NoConnection,
		"No such connection: 7":                           NoConnection,
		"Connection failed: configuration error":          Unreachable,
		"Connection failed: grpc error":                   Refused,
		"":                                                Other,
		"link_id cannot be empty":                         Other,
		"name not found":                                  Other,
		"Failed to subscribe: subscription ack timed out": Other,
		"Failed to unsubscribe: ack rejected by datapath: subscription id not found: 4711": Other,
		"subscription of connection 7 not found":                                           Other,
	} {
		if got := KindOf(text); got != want {
			t.Errorf("%q is of kind %d, want %d", text, got, want)
		}
	}
}
