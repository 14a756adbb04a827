package process

import (
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
)

// wrapIfInconclusive wraps a probe's error in sidecar.ErrProbeInconclusive if it is no sign that the hub's
// machine is gone.
func wrapIfInconclusive(err error) error {
	if failure, ok := errors.AsType[*dialfailure.Failure](err); ok && !indicatesHubDown(failure) {
		return fmt.Errorf("%w: %w", sidecar.ErrProbeInconclusive, err)
	}
	return err
}

func indicatesHubDown(failure *dialfailure.Failure) bool {
	if refusal, ok := errors.AsType[*dial.ProxyRefusal](failure); ok && refusal.Code < http.StatusInternalServerError {
		return false // A status below 500 means that the proxy has not tried to reach the hub.
	}
	if operation, ok := errors.AsType[*net.OpError](failure); ok && operation.Op == "remote error" {
		return false // The hub has answered with a TLS alert, for example because the probe has no client certificate.
	}
	return failure.Kind != dialfailure.Lookup && failure.Kind != dialfailure.ProxyLogin && failure.Kind != dialfailure.NoProxyIgnored
}
