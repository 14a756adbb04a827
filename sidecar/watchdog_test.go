package sidecar

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/sidecar/ledger"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

func TestSidecarIsStuckWhenAStepOfAttachingNeverEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{Logger: hclog.NewNullLogger()})
		n := &node{sidecar: s, ledger: ledger.New()}
		s.node.Store(n)
		n.attaching.Begin()
		if bubble.Pass(stuckAttachTimeout); s.WhyStuck() != "" {
			t.Errorf("too early: %s", s.WhyStuck())
		}
		if bubble.Pass(time.Second); s.WhyStuck() == "" {
			t.Error("the sidecar still answers the watchdog")
		}
	})
}
