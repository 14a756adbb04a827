package process

import (
	"errors"
	"testing"

	"github.com/slim-cp/slim-cp/internal/dialfailure"
	"github.com/slim-cp/slim-cp/internal/sidecar"
)

func TestOnlySomeStepsOfADialConcernTheHub(t *testing.T) {
	for kind, concerns := range map[dialfailure.Kind]bool{
		dialfailure.Lookup: false, dialfailure.ProxyLogin: false, dialfailure.NoProxyIgnored: false,
		dialfailure.Silent: true, dialfailure.Closed: true, dialfailure.Handshake: true, dialfailure.ProxyFails: true,
	} {
		if err := aboutHub(&dialfailure.Failure{Kind: kind}); err == nil || errors.Is(err, sidecar.ErrCannotTell) == concerns {
			t.Errorf("%s: %v", kind, err)
		}
	}
	if err := aboutHub(nil); err != nil {
		t.Errorf("a probe that has succeeded: %v", err)
	}
}
