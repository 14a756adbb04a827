package linkstate

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

func TestOnlyAnUnreportedLossOutlivesItsLink(t *testing.T) {
	ended := &LostConnection{}
	table := Table{"stays": {ConnectionNotFoundCount: 1}, "gone": {ConnectionNotFoundCount: 1}, "lost": {ConnectionNotFoundCount: 1, UnreportedLoss: ended}}
	table.Forget(func(id string) bool { return id != "stays" })
	if len(table) != 2 || table["stays"].ConnectionNotFoundCount != 1 || *table["lost"] != (Record{UnreportedLoss: ended}) {
		t.Errorf("the table has %v", table)
	}
}

func TestAClockRunsFromItsFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clock WaitTimer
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
	ended := &LostConnection{Names: map[fsm.NameKey]struct{}{carried: {}}}
	if !ended.CarriedName(carried) || ended.CarriedName(other) {
		t.Errorf("it has its own name: %v; another: %v", ended.CarriedName(carried), ended.CarriedName(other))
	}
}

func TestALinkIsDialledByTheSessionOfItsSource(t *testing.T) {
	log, link := statetest.NewLinked(t, nil)
	source, _ := log.View().Node(link.SourceNode)
	if got, want := SourceSession(log.View(), link.ID), source.Sessions[0].Name; got != want {
		t.Errorf("it is dialled by %v, want %v", got, want)
	}
}
