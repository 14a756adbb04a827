package push_test

import (
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A keepalive leads to more dials, and an older schema cannot remember their tests.
func TestOnlyPlainLinksGetADefaultKeepaliveBeforeFlowSchema(t *testing.T) {
	view := fsm.New().View()
	for _, tls := range []bool{false, true} {
		if keepalive := push.Enforced(view, &fsm.Link{TLSRequired: tls}).GetKeepalive(); (keepalive == nil) != tls {
			t.Errorf("TLS %v: the keepalive is %v", tls, keepalive)
		}
	}
}
