package linkstate

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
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

func TestALostConnectionHasOnlyTheNamesThatItCarried(t *testing.T) {
	carried, other := fsm.Name{C0: "carried"}.Key(), fsm.Name{C0: "other"}.Key()
	ended := &Ended{Names: map[fsm.NameKey]struct{}{carried: {}}}
	if !ended.Has(carried) || ended.Has(other) {
		t.Errorf("it has its own name: %v; another: %v", ended.Has(carried), ended.Has(other))
	}
}

func TestALinkIsDialledByTheSessionOfItsSource(t *testing.T) {
	log, link := statetest.Linked(t, nil)
	source, _ := log.View().Node(link.SourceNode)
	if got, want := DialledBy(log.View(), link.ID), source.Sessions[0].Name; got != want {
		t.Errorf("it is dialled by %v, want %v", got, want)
	}
}
