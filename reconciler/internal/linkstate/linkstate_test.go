package linkstate

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAnUnreportedLossOutlivesItsLink(t *testing.T) {
	ended := &Ended{}
	table := Table{"stays": {Missing: 1}, "gone": {Missing: 1}, "lost": {Missing: 1, Ended: ended}}
	table.Forget(func(id string) bool { return id != "stays" })
	if len(table) != 2 || table["stays"].Missing != 1 || *table["lost"] != (Record{Ended: ended}) {
		t.Errorf("the table has %v", table)
	}
}

func TestAClockRunsFromItsFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clock Clock
		clock.Start()
		<-time.After(time.Second)
		if got := time.Since(clock.Start()); got != time.Second {
			t.Errorf("the wait has lasted %v", got)
		}
		clock.Stop()
		if got := time.Since(clock.Start()); got != 0 {
			t.Errorf("the next wait has lasted %v", got)
		}
	})
}
