package resync

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

const maxListBytes = 64 << 20

// line is a limiter and the drivers that it woke.
type line struct {
	*Limiter
	woken []string
}

func newLine() *line {
	l := &line{}
	l.Limiter = NewLimiter(func() int { return maxListBytes }, func(reader PermitKey) { l.woken = append(l.woken, reader.NodeID) })
	return l
}

// Waits reports whether a driver stands in a line.
func (l *line) Waits(reader PermitKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	place, ok := l.permits[reader]
	return ok && place.state == permitWaiting
}

func fleetOf(count int) []PermitKey {
	drivers := make([]PermitKey, count)
	for i := range drivers {
		drivers[i] = PermitKey{NodeID: fmt.Sprint("n", i)}
	}
	return drivers
}

func TestListsUnderWayAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(2000)
		reading := map[PermitKey]bool{}
		for _, reader := range fleet {
			if l.Acquire(reader, rankOther, 1) {
				reading[reader] = true
			}
		}
		if len(reading) != maxLists {
			t.Fatalf("%d lists at once, want %d", len(reading), maxLists)
		}
		// Each that ends makes room for the one that waits longest.
		l.Release(fleet[0])
		if !slices.Equal(l.woken, []string{fleet[maxLists].NodeID}) {
			t.Errorf("woken %v", l.woken)
		}
		for _, reader := range fleet {
			l.Release(reader)
		}
		if l.activeLists != 0 || l.slowCount != 0 || l.activeBytes != 0 {
			t.Errorf("at the end %d lists, %d slow ones, %d bytes", l.activeLists, l.slowCount, l.activeBytes)
		}
	})
}

func TestLargeListsAreBoundedByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(3)
		if !l.Acquire(fleet[0], rankOther, 2*maxListBytes) {
			t.Error("no list at all, since it is large")
		}
		if l.Acquire(fleet[1], rankOther, maxListBytes/2) {
			t.Error("a second large list beside a very large one")
		}
		l.Release(fleet[0])
		if !l.Acquire(fleet[1], rankOther, maxListBytes/2) || !l.Acquire(fleet[2], rankOther, maxListBytes/2) {
			t.Error("two lists that fit are not read at once")
		}
		l.Release(fleet[1])
		l.Release(fleet[2])
	})
}

func TestGatewaysAreListedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(maxLists+3)
		for _, reader := range fleet {
			l.Acquire(reader, rankOther, 1)
		}
		gateway, became := PermitKey{NodeID: "gateway"}, fleet[maxLists+2]
		l.Acquire(gateway, rankGateway, 1)
		l.Acquire(became, rankGateway, 1) // it holds a link since it asked first
		for _, reader := range fleet[:4] {
			l.Release(reader)
		}
		want := []string{gateway.NodeID, became.NodeID, fleet[maxLists].NodeID, fleet[maxLists+1].NodeID}
		if !slices.Equal(l.woken, want) {
			t.Errorf("woken %v, want %v", l.woken, want)
		}
		for reader := range l.permits {
			l.Release(reader)
		}
	})
}

func TestAGatewayWhoseCommandsWaitIsListedBeforeOneThatIsOnlyChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checked, blocked Schedule
		checked.Request(VerifyGuessedRoutes)
		blocked.Request(NewSession)
		l, first := newLine(), PermitKey{NodeID: "first"}
		l.Acquire(first, rankOther, maxListBytes/2)
		l.Acquire(PermitKey{NodeID: "second"}, rankOther, maxListBytes/2)
		l.Acquire(PermitKey{NodeID: "without links"}, blocked.Rank(false), 1)
		l.Acquire(PermitKey{NodeID: "checked"}, checked.Rank(true), 1)
		l.Acquire(PermitKey{NodeID: "blocked"}, blocked.Rank(true), 1)
		l.Release(first)
		if want := []string{"blocked", "checked", "without links"}; !slices.Equal(l.woken, want) {
			t.Errorf("woken %v, want %v", l.woken, want)
		}
	})
}

// Nodes that do not answer hold up the lists of others for moments only, and however
// many they are, the lists under way stay bounded.
func TestSilentNodesDoNotHoldUpLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(2000)
		for _, reader := range fleet {
			l.Acquire(reader, rankOther, 1)
		}
		counts := func() (reading, slow int) {
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.activeLists, l.slowCount
		}
		<-time.After(slowAfter)
		if reading, slow := counts(); reading != maxLists || slow != maxLists {
			t.Errorf("%d lists and %d slow ones", reading, slow)
		}
		<-time.After(time.Minute)
		if reading, slow := counts(); reading != maxLists || slow != maxSlowLists {
			t.Errorf("a minute later %d lists and %d slow ones", reading, slow)
		}
		for _, reader := range fleet {
			l.Release(reader)
		}
		if reading, slow := counts(); reading != 0 || slow != 0 {
			t.Errorf("at the end %d lists and %d slow ones", reading, slow)
		}
	})
}

func TestADriverThatYieldsWhileItWaitsKeepsItsPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(maxLists+2)
		for _, reader := range fleet {
			l.Acquire(reader, rankOther, 1)
		}
		next := fleet[maxLists]
		l.Yield(next)
		l.Yield(fleet[0])
		if !slices.Equal(l.woken, []string{next.NodeID}) {
			t.Errorf("woken %v, want %s", l.woken, next.NodeID)
		}
	})
}

// Under churn a driver often has a command in flight when its turn comes.
func TestADriverThatMissesItsPermitIsNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(4)
		for _, reader := range fleet {
			l.Acquire(reader, rankOther, maxListBytes)
		}
		l.Release(fleet[0])
		l.Yield(fleet[1])
		l.Yield(fleet[1])
		if l.Acquire(fleet[1], rankOther, maxListBytes) {
			t.Error("it reads beside the one that took its turn")
		}
		l.Release(fleet[2])
		if want := []string{"n1", "n2", "n1"}; !slices.Equal(l.woken, want) {
			t.Errorf("woken %v, want %v", l.woken, want)
		}
	})
}

func TestAReadThatGrowsWhileItWaitsCountsInFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(3)
		l.Acquire(fleet[0], rankOther, maxListBytes)
		l.Acquire(fleet[1], rankOther, maxListBytes/2)
		l.Acquire(fleet[1], rankOther, maxListBytes)
		l.Release(fleet[0])
		if l.Acquire(fleet[2], rankOther, maxListBytes/2) {
			t.Error("a second large list beside a very large one")
		}
	})
}

func TestAReadThatGrowsAfterItsPermitIsGrantedCountsInFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(2)
		l.Acquire(fleet[0], rankOther, 1)
		l.Acquire(fleet[0], rankOther, maxListBytes)
		if l.Acquire(fleet[1], rankOther, maxListBytes/2) {
			t.Error("a second large list beside a very large one")
		}
	})
}

func TestAReadThatOutgrowsTheBudgetWaitsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(2)
		l.Acquire(fleet[0], rankOther, maxListBytes)
		if !l.Acquire(fleet[1], rankOther, 1) || l.Acquire(fleet[1], rankOther, maxListBytes) {
			t.Error("the small list waits, or the grown one does not")
		}
		if l.Release(fleet[0]); l.Waits(fleet[1]) {
			t.Error("the grown list still waits")
		}
	})
}

func TestListsDoNotWaitForSmallFullStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine()
		for _, reader := range fleetOf(maxLists) {
			l.Acquire(reader, RankOnDemand, 1)
		}
		if !l.Acquire(PermitKey{NodeID: "listed"}, rankOther, 1) {
			t.Error("the list waits")
		}
	})
}

func TestSlowRequestsHaveABudgetToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(10)
		granted := func() (count int) {
			synctest.Wait()
			for _, reader := range fleet {
				if l.Acquire(reader, RankOnDemand, maxListBytes/2) {
					count++
				}
			}
			return count
		}
		first := granted()
		<-time.After(time.Minute)
		later := granted()
		l.Release(fleet[0])
		fleet = fleet[1:]
		<-time.After(time.Minute)
		if last := granted(); first != 2 || later != 4 || last != 4 {
			t.Errorf("%d requests at first, %d with the slow ones, and %d after one has ended", first, later, last)
		}
		for _, reader := range fleet {
			l.Release(reader)
		}
	})
}

func TestSmallFullStatesDoNotWaitForLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(2*maxLists)
		for _, reader := range fleet {
			l.Acquire(reader, rankBlockedGateway, 1)
		}
		for _, reader := range fleet {
			if reader.IsOnDemand = true; !l.Acquire(reader, RankOnDemand, 1) {
				t.Fatalf("the full state of %s waits", reader.NodeID)
			}
		}
	})
}

func TestACheckOfSiblingsSharesTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, driver, began := newLine(), PermitKey{NodeID: "n"}, time.Now()
		leave := l.Await(t.Context(), maxListBytes)
		if l.Acquire(driver, RankOnDemand, maxListBytes) || !l.Waits(driver) {
			t.Error("a large full state goes out beside a large list")
		}
		if leave(); l.Waits(driver) {
			t.Error("the full state still waits")
		}
		ctx, cancel := context.WithTimeout(t.Context(), slowAfter/2)
		defer cancel()
		l.Await(ctx, maxListBytes)()
		if l.Release(driver); time.Since(began) != slowAfter/2 || l.activeBytes != 0 {
			t.Errorf("a check gave up after %v, and %d bytes are still taken", time.Since(began), l.activeBytes)
		}
	})
}

func TestSmallRequestsPassALargeOneWithoutStarvingIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(4)
		l.Acquire(fleet[0], RankOnDemand, maxListBytes/2)
		l.Acquire(fleet[1], RankOnDemand, maxListBytes)
		if !l.Acquire(fleet[2], rankOther, maxListBytes/4) || l.Acquire(fleet[3], rankOther, 1) {
			t.Error("not exactly a quarter of the budget passes")
		}
		if l.Release(fleet[0]); l.Waits(fleet[1]) {
			t.Error("the large request still waits")
		}
	})
}

// The budget counts such a list as smaller than it is, so it would admit a second one once the first is slow.
func TestOnlyOneListIsReadThatExceedsBothBudgets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(3)
		l.Acquire(fleet[0], RankOnDemand, 3*maxListBytes)
		l.Acquire(fleet[1], RankOnDemand, 3*maxListBytes)
		<-time.After(time.Minute)
		if !l.Waits(fleet[1]) {
			t.Error("two huge lists are read at once")
		}
		if !l.Acquire(fleet[2], RankOnDemand, maxListBytes) {
			t.Error("a large full state waits for the huge lists")
		}
		l.Release(fleet[2])
		if l.Release(fleet[0]); l.Waits(fleet[1]) {
			t.Error("the second huge list still waits")
		}
		l.Release(fleet[1])
	})
}

func TestAListThatBecomesHugeWaitsForAnotherOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(2)
		l.Acquire(fleet[0], rankOther, 1)
		l.Acquire(fleet[0], rankOther, 3*maxListBytes)
		<-time.After(time.Minute)
		if !l.Acquire(fleet[1], rankOther, 1) || l.Acquire(fleet[1], rankOther, 3*maxListBytes) {
			t.Error("the small list waits, or the grown one does not")
		}
		l.Release(fleet[0])
		l.Release(fleet[1])
	})
}

func TestPermitThatShrinksLetsAHugeListPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(2)
		l.Acquire(fleet[0], RankOnDemand, 2*maxListBytes+1)
		l.Acquire(fleet[1], RankOnDemand, 2*maxListBytes+1)
		if l.Acquire(fleet[0], RankOnDemand, 1); l.Waits(fleet[1]) {
			t.Error("the huge list still waits")
		}
		l.Release(fleet[0])
		l.Release(fleet[1])
	})
}

func TestAListThatJustFitsBothBudgetsIsNotHuge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(2)
		l.Acquire(fleet[0], RankOnDemand, 3*maxListBytes)
		<-time.After(time.Minute)
		if !l.Acquire(fleet[1], RankOnDemand, 2*maxListBytes) {
			t.Error("the list waits for a huge one that is slow")
		}
		l.Release(fleet[0])
		l.Release(fleet[1])
	})
}

// A driver that was woken asks again for the place that it has got.
func TestAskingAgainLetsNoSecondHugeListPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fleet := newLine(), fleetOf(3)
		for range 2 {
			if !l.Acquire(fleet[0], RankOnDemand, 3*maxListBytes) || !l.Acquire(fleet[1], RankOnDemand, 1) {
				t.Error("the first huge list waits, or the small one does")
			}
			l.Acquire(fleet[2], RankOnDemand, 3*maxListBytes)
		}
		<-time.After(time.Minute)
		if !l.Waits(fleet[2]) {
			t.Error("two huge lists are read at once")
		}
		for _, reader := range fleet {
			l.Release(reader)
		}
	})
}

func TestAHugeListWaitsForAHugeCheckOfSiblings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, driver := newLine(), PermitKey{NodeID: "n"}
		leave := l.Await(t.Context(), 3*maxListBytes)
		<-time.After(time.Minute)
		if l.Acquire(driver, RankOnDemand, 3*maxListBytes) {
			t.Error("two huge lists are read at once")
		}
		if leave(); l.Waits(driver) {
			t.Error("the list still waits after the check")
		}
		l.Release(driver)
	})
}
