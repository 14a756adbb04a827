package cluster_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
)

func TestHalfOfTheVotersDoNotSetTheClockBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		var offset atomic.Int64
		skewed := func(o *cluster.Options) {
			o.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
		}
		a := e.start("a", skewed)
		e.start("b", skewed)
		e.start("c")
		e.start("d")
		e.unite("a", "b", "c", "d")
		e.waitVoters("a", "b", "c", "d")
		e.transfer("a")
		before := a.View().Clock()
		offset.Store(int64(-time.Hour))
		if synctest.Sleep(15 * time.Second); a.View().Clock().Before(before) {
			t.Errorf("the clock went from %v to %v", before, a.View().Clock())
		}
	})
}
