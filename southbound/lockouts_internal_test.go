package southbound

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/northbound/watch"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// refusingCluster is three replicas with one state. It counts what their refusals cost. A test hands them
// refusals without gRPC, which would make days of retries too slow.
type refusingCluster struct {
	store      *fsm.Store
	history    *watch.History
	replicas   []*Service
	leaderless atomic.Bool
	logLines   atomic.Int64

	mu               sync.Mutex
	entries, records int
}

func (c *refusingCluster) ReplicaID() string                       { return "cp-1" }
func (c *refusingCluster) BootID() string                          { return "boot-1" }
func (c *refusingCluster) LeaderKnown() (bool, time.Time)          { return true, time.Time{} }
func (c *refusingCluster) Read(context.Context) (*fsm.View, error) { return c.store.View(), nil }

func (c *refusingCluster) Propose(_ context.Context, command *slimcppb.Command) (fsm.Result, error) {
	if c.leaderless.Load() {
		return fsm.Result{}, cluster.ErrNoLeader
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries++
	c.records += len(command.GetNoteLockouts().GetLockouts())
	command.TimeUnixNanos, command.Generation = time.Now().UnixNano(), c.store.View().Generation()
	return c.store.Apply(uint64(c.entries), 1, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0], nil
}

func (c *refusingCluster) Write(line []byte) (int, error) {
	c.logLines.Add(1)
	return len(line), nil
}

func withRefusingCluster(t *testing.T, play func(*testing.T, *refusingCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &refusingCluster{store: fsm.New()}
		c.apply(t, &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{
			InitCluster: &slimcppb.InitCluster{ClusterId: "test", ActiveSchema: fsm.SchemaVersion},
		}})
		c.history = watch.New(c.store)
		go c.history.Run(t.Context())
		for range 3 {
			// A whole Service has timers that tick many times a second.
			s := &Service{proposer: c, store: c.store, logger: hclog.New(&hclog.LoggerOptions{Output: c}), lockouts: newLockoutReporter(c.store)}
			go s.lockouts.run(t.Context(), c.Propose)
			c.replicas = append(c.replicas, s)
		}
		synctest.Wait()
		play(t, c)
	})
}

func (c *refusingCluster) apply(t *testing.T, command *slimcppb.Command) {
	t.Helper()
	if result, err := c.Propose(t.Context(), command); err != nil || result.Err != nil {
		t.Fatal(err, result.Err)
	}
}

// stream returns a stream of a node of the group a. Its replica and its address depend on the attempt.
func (c *refusingCluster) stream(node string, attempt int) *stream {
	s := c.replicas[attempt%len(c.replicas)]
	return &stream{
		service: s, log: s.logger, peer: &net.TCPAddr{IP: net.IPv4(10, byte(attempt>>16), byte(attempt>>8), byte(attempt)), Port: 1},
		registration: &registration{nodeID: "a/" + node, credentials: Credentials{Group: "a", Node: node}},
	}
}

func (c *refusingCluster) lockoutOf(node string) *slimcppb.Lockout {
	return c.store.View().Lockouts(time.Now()).Of("a/"+node, "")
}

// wantAtMost fails the test if the three replicas together have caused more than the given numbers.
func (c *refusingCluster) wantAtMost(t *testing.T, events, entries, records, logLines int) {
	t.Helper()
	synctest.Sleep(time.Minute)
	c.mu.Lock()
	defer c.mu.Unlock()
	gotEvents, gotLines := len(c.history.Recent()), int(c.logLines.Load())
	got := fmt.Sprintf("%d events, %d entries, %d records and %d log lines", gotEvents, c.entries, c.records, gotLines)
	t.Log(got)
	if gotEvents > events || c.entries > entries || c.records > records || gotLines > logLines {
		t.Errorf("%s, want at most %d, %d, %d and %d", got, events, entries, records, logLines)
	}
}

func TestThousandNodesThatRetryCostLittle(t *testing.T) {
	suite.Heavy(t)
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		const pause = 8 * time.Second
		for round := range int(time.Hour / pause) {
			isElection := round%50 == 49
			c.leaderless.Store(isElection)
			for i := range 1000 {
				st := c.stream(fmt.Sprint(i), round+i)
				if isElection {
					st.reportUndecided(auth.ErrBadMAC)
				} else {
					_ = st.recordRefusal(auth.ErrBadMAC)
				}
			}
			// Another process has the first node's id, and is refused for another reason.
			_ = c.stream("0", round).recordRefusal(auth.ErrNoToken)
			bubble.Pass(pause)
		}
		c.leaderless.Store(false)
		c.wantAtMost(t, 200, 150, 4000, 3*(200+60+6))
		for _, lockout := range c.store.View().Lockouts(time.Now()) {
			if lockout.GetHeldBack() || !lockout.GetRetries() || time.Since(time.Unix(0, lockout.GetUnixNanos())) > 12*time.Minute {
				t.Fatalf("a lockout is %v", lockout)
			}
		}
	})
}

func TestNodesThatChangeTheirIDsForDaysCostLittle(t *testing.T) {
	suite.Heavy(t)
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		const minutes = 3 * 24 * 60
		start := time.Now()
		for attempt := range minutes * 12 {
			_ = c.stream(fmt.Sprint(attempt), attempt).recordRefusal(auth.ErrBadMAC)
			bubble.Pass(5 * time.Second)
		}
		c.wantAtMost(t, 200, 200+10*minutes, 200+10*minutes, 3*(200+minutes))
		if since := c.history.Since(); since.After(start) {
			t.Errorf("the history has lost the events before %v", since)
		}
	})
}

func TestRetryingStrangersHideNoNodeOfTheFleet(t *testing.T) {
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		c.apply(t, &slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
			Session: &slimcppb.SessionName{ReplicaId: "cp-1", BootId: "boot-1", Counter: 1}, Group: "a", Node: "own",
		}}})
		for round := range 30 {
			for i := range 1000 {
				_ = c.stream(fmt.Sprint(i), i).recordRefusal(auth.ErrBadMAC)
			}
			if round == 10 {
				_ = c.stream("own", 0).recordRefusal(auth.ErrExpired)
				c.stream("waiting", 0).reportLockout(lockoutCause{isDelay: true, code: string(fsm.LimitGroups)}, "a node waits")
			}
			bubble.Pass(2 * time.Second)
		}
		if c.lockoutOf("own") == nil || c.lockoutOf("waiting") == nil {
			t.Errorf("the lockouts are %v and %v", c.lockoutOf("own"), c.lockoutOf("waiting"))
		}
		if events := fmt.Sprint(c.history.Recent()); !strings.Contains(events, "a/own from") {
			t.Error("no event has the refusal of the fleet's node")
		}

		bubble.Pass(time.Hour) // The strangers have stopped.
		_ = c.stream("late", 0).recordRefusal(auth.ErrBadMAC)
		if synctest.Sleep(time.Second); c.lockoutOf("late") == nil {
			t.Error("old lockouts keep a new one out")
		}
	})
}

func TestRetryingStrangersHideNoNewSite(t *testing.T) {
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		secrets := []*slimcppb.GroupSecret{{Group: "a", Secret: []byte("one")}, {Group: "oslo", Secret: []byte("two")}}
		c.apply(t, &slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{
			Config: &slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret, Secrets: secrets},
		}}})
		for i := range 250 {
			_ = c.stream(fmt.Sprint(i), i).recordRefusal(auth.ErrBadMAC)
		}
		synctest.Sleep(time.Minute)
		for _, node := range []struct {
			group, name string
			isListed    bool
		}{{"oslo", "first", true}, {"oslo", "second", false}, {"unknown", "first", false}} {
			st := c.stream(node.name, 0)
			st.registration.nodeID, st.registration.credentials.Group = fsm.NodeID(node.group, node.name), node.group
			_ = st.recordRefusal(auth.ErrBadMAC)
			synctest.Sleep(time.Minute)
			if lockout := c.store.View().Lockouts(time.Now()).Of(st.registration.nodeID, ""); (lockout != nil) != node.isListed {
				t.Errorf("the lockout of %s is %v", st.registration.nodeID, lockout)
			}
		}
	})
}

func TestLockoutFollowsANewReason(t *testing.T) {
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		for _, reason := range []error{auth.ErrNoSecret, auth.ErrBadMAC} {
			for range 5 {
				_ = c.stream("n", 0).recordRefusal(reason)
				bubble.Pass(2 * time.Second)
			}
			if lockout := c.lockoutOf("n"); lockout.GetReason() != reason.Error() {
				t.Errorf("after %q the lockout is %v", reason, lockout)
			}
		}
		c.wantAtMost(t, 1, 5, 4, 3)
	})
}

// A node before 3.6.1 comes back after each wait, but not after a refusal.
func TestRefusalDoesNotInheritTheRetriesOfAWait(t *testing.T) {
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		for range attemptsToShowRetries {
			c.stream("old", 0).reportUndecided(errUndecided)
			synctest.Sleep(2 * time.Second)
		}
		if lockout := c.lockoutOf("old"); !lockout.GetRetries() {
			t.Fatalf("the wait is recorded as %v", lockout)
		}
		c.stream("old", 0).reportRefusal("registration refused", errDenied)
		synctest.Sleep(time.Minute)
		if lockout := c.lockoutOf("old"); lockout.GetHeldBack() || lockout.GetRetries() {
			t.Errorf("the refusal is recorded as %v", lockout)
		}
	})
}

func TestLockoutKeepsTheRetriesThatAnotherReplicaHasSeen(t *testing.T) {
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		for range attemptsToShowRetries {
			_ = c.stream("n", 0).recordRefusal(auth.ErrBadMAC)
			bubble.Pass(2 * time.Second)
		}
		bubble.Pass(fsm.LockoutRenewal)
		_ = c.stream("n", 1).recordRefusal(auth.ErrBadMAC)
		synctest.Sleep(time.Second)
		if lockout := c.lockoutOf("n"); !lockout.GetRetries() || time.Since(time.Unix(0, lockout.GetUnixNanos())) > time.Second {
			t.Errorf("the renewed lockout is %v", lockout)
		}
	})
}

// Two processes have one id, and one of them stops.
func TestLockoutFollowsARecurringReasonAfterAMinute(t *testing.T) {
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		refuseEachSecond := func(rounds int, reasons ...error) string {
			for range rounds {
				for _, reason := range reasons {
					_ = c.stream("n", 0).recordRefusal(reason)
					synctest.Sleep(time.Second)
				}
			}
			return c.lockoutOf("n").GetReason()
		}
		refuseEachSecond(5, auth.ErrBadMAC, auth.ErrExpired)
		if got := refuseEachSecond(30, auth.ErrBadMAC); got != auth.ErrExpired.Error() {
			t.Errorf("within a minute the reason is %q", got)
		}
		if got := refuseEachSecond(30, auth.ErrBadMAC); got != auth.ErrBadMAC.Error() {
			t.Errorf("after a minute the reason is %q", got)
		}
	})
}

func TestRepeatedRefusalReplacesAnUndecidedLockoutAtOnce(t *testing.T) {
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		c.leaderless.Store(true)
		_ = c.stream("n", 0).recordRefusal(auth.ErrBadMAC)
		c.stream("n", 0).reportUndecided(auth.ErrBadMAC)
		synctest.Sleep(2 * time.Second)
		c.leaderless.Store(false)
		synctest.Sleep(10 * time.Second)
		if lockout := c.lockoutOf("n"); lockout.GetCode() != codeUndecided {
			t.Fatalf("the wait is recorded as %v", lockout)
		}
		_ = c.stream("n", 0).recordRefusal(auth.ErrBadMAC)
		synctest.Sleep(time.Second)
		if lockout := c.lockoutOf("n"); lockout.GetHeldBack() {
			t.Errorf("the refusal is recorded as %v", lockout)
		}
	})
}

func TestWaitingNodesDoNotDisplaceEachOthersLockouts(t *testing.T) {
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		wait := func(node string) {
			c.stream(node, 0).reportLockout(lockoutCause{isDelay: true, code: string(fsm.LimitGroups)}, "a node waits")
			synctest.Sleep(time.Second)
		}
		for i := 0; !c.store.View().Lockouts(time.Now()).IsFull(); i++ {
			wait(fmt.Sprint(i))
		}
		bubble.Pass(time.Minute)
		before := c.store.View().Index()
		if wait("further"); c.store.View().Index() != before {
			t.Error("a further node has displaced a current lockout")
		}
	})
}

func TestLockoutsOfOneReplicaCostABoundedNumberOfEntries(t *testing.T) {
	withRefusingCluster(t, func(t *testing.T, c *refusingCluster) {
		const nodes = 100
		before := c.store.View().Index()
		for i := range nodes {
			_ = c.stream(fmt.Sprint(i), 0).recordRefusal(auth.ErrBadMAC)
			synctest.Sleep(time.Second)
		}
		synctest.Sleep(lockoutInterval)
		view, limit := c.store.View(), uint64(lockoutBurst+nodes*time.Second/lockoutInterval+2)
		if entries, lockouts := view.Index()-before, len(view.Lockouts(time.Now())); entries > limit || lockouts != nodes {
			t.Errorf("%d entries have %d lockouts, want at most %d with %d", entries, lockouts, limit, nodes)
		}
	})
}
