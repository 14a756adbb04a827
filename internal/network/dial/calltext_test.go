package dial

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestACallFailureSaysHowFarTheConnectionCame(t *testing.T) {
	for _, c := range []struct {
		text                                 string
		neverConnected, beforeOwnCertificate bool
	}{
		{`connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:1: connect: connection refused"`, true, true},
		{`connection error: desc = "transport: authentication handshake failed: tls: failed to verify certificate: x509: certificate signed by unknown authority"`, true, true},
		{`connection error: desc = "error reading from server: remote error: tls: expired certificate"`, true, false},
		{`closing transport due to: connection error: desc = "error reading from server: EOF", received prior goaway: code: NO_ERROR`, false, false},
	} {
		if got := ReadCallFailure(status.Error(codes.Unavailable, c.text)); got.NeverConnected != c.neverConnected || got.BeforeOwnCertificate != c.beforeOwnCertificate {
			t.Errorf("%s: %+v", c.text, got)
		}
	}
}
