package release

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDeletionsAfterARestoreWaitForTheLastNode(t *testing.T) {
	for name, end := range map[string]func(*RestoreHold){
		"is read": func(h *RestoreHold) { h.Unread.Store(0) },
		"hangs":   func(*RestoreHold) { wait(readLimit) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var hold RestoreHold
			hold.Begin(time.Second)
			hold.Unread.Store(1)
			if wait(2 * time.Second); hold.ToDelete().Left <= 0 {
				t.Error("routes may be deleted while a node is unread")
			}
			if end(&hold); hold.ToDelete().Left > 0 {
				t.Errorf("deletions still wait for a node that %s", name)
			}
		})
	}
}

func TestANewNodeDoesNotRenewAHoldThatIsOver(t *testing.T) {
	var hold RestoreHold
	hold.Begin(0)
	hold.ToDelete()
	if hold.Unread.Store(1); hold.ToDelete().Left > 0 {
		t.Error("deletions wait again")
	}
}
