package process

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
)

func TestOnlySomeStepsOfADialConcernTheHub(t *testing.T) {
	for kind, concerns := range map[dialfailure.Kind]bool{
		dialfailure.Lookup: false, dialfailure.ProxyLogin: false, dialfailure.NoProxyIgnored: false,
		dialfailure.Silent: true, dialfailure.Closed: true, dialfailure.Handshake: true, dialfailure.ProxyFails: true,
	} {
		if err := wrapIfInconclusive(&dialfailure.Failure{Kind: kind}); err == nil || errors.Is(err, sidecar.ErrProbeInconclusive) == concerns {
			t.Errorf("%s: %v", kind, err)
		}
	}
	for cause, concerns := range map[error]bool{
		&dial.ProxyRefusal{Code: http.StatusForbidden}: false, &dial.ProxyRefusal{Code: http.StatusBadGateway}: true,
		&net.OpError{Op: "remote error", Err: tls.AlertError(40)}: false, &net.OpError{Op: "read", Err: io.EOF}: true,
	} {
		if err := wrapIfInconclusive(&dialfailure.Failure{Kind: dialfailure.Handshake, Cause: cause}); errors.Is(err, sidecar.ErrProbeInconclusive) == concerns {
			t.Errorf("%v: %v", cause, err)
		}
	}
	if err := wrapIfInconclusive(nil); err != nil {
		t.Errorf("a probe that has succeeded: %v", err)
	}
}
