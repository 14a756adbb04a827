package cluster

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
)

func TestRepairFindingFitsTheRepairs(t *testing.T) {
	damaged := datadir.Repair{Folder: "set-aside-1", Cause: "raft.db is damaged"}
	outdated := datadir.Repair{Folder: "set-aside-2", Cause: "it has lost entries", DiskIsSound: true}
	for name, c := range map[string]struct {
		repairs            []datadir.Repair
		blamesDisk, isLast bool
	}{
		"damage":       {[]datadir.Repair{damaged}, true, false},
		"an old image": {[]datadir.Repair{outdated}, false, false},
		"both":         {[]datadir.Repair{damaged, outdated}, true, false},
		"three images": {[]datadir.Repair{outdated, outdated, outdated}, false, true},
	} {
		text := repairFinding(c.repairs).Text()
		if strings.Contains(text, "disk") != c.blamesDisk || strings.Contains(text, "will not repair itself again") != c.isLast {
			t.Errorf("%s: %s", name, text)
		}
		for _, repair := range c.repairs {
			if !strings.Contains(text, repair.Folder+" ("+repair.Cause+")") || !strings.Contains(text, "cluster discard-set-aside") {
				t.Errorf("%s: %s", name, text)
			}
		}
	}
}
