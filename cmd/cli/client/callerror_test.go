package client

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The words of gRPC's own stay off the screen.
func TestReasons(t *testing.T) {
	const reset = "stream terminated by RST_STREAM with error code: CANCEL"
	for _, c := range []struct {
		code codes.Code
		text string
		want string
	}{
		{codes.DeadlineExceeded, reset, "x at h:1: no answer within 10m"},
		{codes.DeadlineExceeded, "context deadline exceeded", "x at h:1: no answer within 10m"},
		{codes.DeadlineExceeded, "too late", "x at h:1: DEADLINE_EXCEEDED: too late"},
		{codes.Unavailable, "error reading from server: EOF", "x at h:1: UNAVAILABLE: error reading from server: EOF"},
		{
			codes.Unavailable, `connection error: desc = "error reading from server: EOF", received prior goaway`,
			`x at h:1: UNAVAILABLE: connection error: desc = "error reading from server: EOF", received prior goaway`,
		},
		{codes.Unavailable, reset, "x at h:1: UNAVAILABLE: the call was interrupted"},
		{codes.Unavailable, "save: rpc error: code = Unavailable desc = no leader", "x at h:1: UNAVAILABLE: save: no leader"},
	} {
		asked := newServerPool([]Endpoint{{Address: "h:1"}}, 0)
		asked.timeout = 10 * time.Minute
		err := (&Client{}).newCallError("x", asked, status.Error(c.code, c.text))
		if err.Error() != c.want {
			t.Errorf("%v %q reads %q, want %q", c.code, c.text, err, c.want)
		}
	}
}
