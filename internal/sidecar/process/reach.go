package process

import (
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/slim-cp/slim-cp/internal/dial"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
	"github.com/slim-cp/slim-cp/internal/sidecar"
)

// aboutHub marks the error of a probe if it is no sign that the hub's machine is gone.
func aboutHub(err error) error {
	if failure, ok := errors.AsType[*dialfailure.Failure](err); ok && !showsAbsence(failure) {
		return fmt.Errorf("%w: %w", sidecar.ErrCannotTell, err)
	}
	return err
}

func showsAbsence(failure *dialfailure.Failure) bool {
	if refusal, ok := errors.AsType[*dial.ProxyRefusal](failure); ok && refusal.Code < http.StatusInternalServerError {
		return false // The proxy has not tried.
	}
	if operation, ok := errors.AsType[*net.OpError](failure); ok && operation.Op == "remote error" {
		return false // This is a TLS alert, as from a hub that wants the certificate which a probe lacks.
	}
	return failure.Kind != dialfailure.Lookup && failure.Kind != dialfailure.ProxyLogin && failure.Kind != dialfailure.NoProxyIgnored
}
