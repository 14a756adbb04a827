package release

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDeletionsAfterARestoreWaitForTheLastNode(t *testing.T) {
	for name, end := range map[string]func(*RestoreFreeze){
		"is read": func(h *RestoreFreeze) { h.UnreadNodes.Store(0) },
		"hangs":   func(*RestoreFreeze) { wait(readTimeout) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var hold RestoreFreeze
			hold.Begin(time.Second)
			hold.UnreadNodes.Store(1)
			if wait(2 * time.Second); hold.DeletionWait().Left <= 0 {
				t.Error("routes may be deleted while a node is unread")
			}
			if end(&hold); hold.DeletionWait().Left > 0 {
				t.Errorf("deletions still wait for a node that %s", name)
			}
		})
	}
}

func TestANewNodeDoesNotRenewAHoldDownThatIsOver(t *testing.T) {
	var hold RestoreFreeze
	hold.Begin(0)
	hold.DeletionWait()
	if hold.UnreadNodes.Store(1); hold.DeletionWait().Left > 0 {
		t.Error("deletions wait again")
	}
}
