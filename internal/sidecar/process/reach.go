package process

import (
	"errors"
	"fmt"

	"github.com/slim-cp/slim-cp/internal/dialfailure"
	"github.com/slim-cp/slim-cp/internal/sidecar"
)

// aboutHub marks the error of a probe if the hub's machine has no part in the step that has failed.
func aboutHub(err error) error {
	if failure, ok := errors.AsType[*dialfailure.Failure](err); ok {
		switch failure.Kind {
		case dialfailure.Lookup, dialfailure.ProxyLogin, dialfailure.NoProxyIgnored:
			return fmt.Errorf("%w: %w", sidecar.ErrCannotTell, err)
		}
	}
	return err
}
