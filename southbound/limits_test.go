package southbound_test

import (
	"cmp"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/network/budget"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// hostListener gives connections the address that the rig says, and counts them as a
// replica does.
type hostListener struct {
	net.Listener
	rig *rig
}

func (l hostListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if host := l.rig.host.Load(); err == nil && host != 0 {
		return cmp.Or(l.rig.counted.Load(), budget.NewConnections(1, 0)).Listen(hostConn{conn, byte(host)}).Accept()
	}
	return conn, err
}

// hostConn is a connection, and the listener that accepts it.
type hostConn struct {
	net.Conn
	host byte
}

func (c hostConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, c.host), Port: 1}
}
func (c hostConn) Accept() (net.Conn, error) { return c, nil }
func (c hostConn) Addr() net.Addr            { return c.LocalAddr() }

func (r *rig) from(host uint32) *rig {
	r.host.Store(host)
	return r
}

func (r *rig) setLimits(limits *slimcppb.Limits) {
	r.t.Helper()
	r.replica.as(r.t, &slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{RecordReplica: &slimcppb.RecordReplica{ReplicaId: "cp-1", Schema: fsm.SchemaVersion}}})
	r.replica.as(r.t, &slimcppb.Command{Payload: &slimcppb.Command_FinalizeUpgrade{FinalizeUpgrade: &slimcppb.FinalizeUpgrade{Schema: fsm.SchemaVersion}}})
	r.replica.as(r.t, &slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{
		Config: &slimcppb.FleetConfig{Limits: limits},
	}}})
}

// wantLimited checks the metric and the log line of a limit, and that nobody was refused.
func (r *rig) wantLimited(limit string, count float64) {
	r.t.Helper()
	synctest.Wait()
	got := scrape.Collect(r.t, r.service.Collectors()...).Series[fmt.Sprintf("slimcp_southbound_limited_total{limit=%q}", limit)]
	if lines := r.logs.lines("limit reached", "limit="+limit); got != count || len(lines) == 0 || r.service.Stats().Refusals != 0 {
		r.t.Errorf("%s: counted %v, want %v; %d refusals; logged %q", limit, got, count, r.service.Stats().Refusals, lines)
	}
}

// asks sends a registration, and returns what waits for its successful answer.
func (r *rig) asks(group, id string) (n *node, answered func()) {
	n = r.open(true)
	n.ack()
	sent := n.send(registerMessage(request(group, id)))
	return n, func() { n.registered(sent) }
}

func TestLimitsOfSessionsDelayHeaders(t *testing.T) {
	runWith(t, southbound.Options{Limits: southbound.Limits{SessionsPerHost: 1, SessionsPerReplica: 2}}, func(t *testing.T, r *rig) {
		first := r.from(1).join("a", "1")
		overHost := r.open(true)
		overHost.silent()
		r.wantLimited("sessions_per_host", 1)
		if r.service.Full() {
			t.Error("a node that waits for its host takes a session of the replica")
		}
		second := r.from(2).join("a", "2")
		overReplica := r.from(3).open(true)
		overReplica.silent()
		r.wantLimited("sessions_per_replica", 1)
		if !r.service.Full() {
			t.Error("the replica does not say that it is full")
		}
		second.hangUp()
		overReplica.ack()
		overHost.silent()
		first.hangUp()
		overHost.ack()
	})
}

func TestLimitsLoseNoNodeWhenTheReplicaStops(t *testing.T) {
	runWith(t, southbound.Options{Limits: southbound.Limits{SessionsPerReplica: 1}}, func(t *testing.T, r *rig) {
		r.open(true).ack() // and it stays silent
		waiting := r.open(true)
		waiting.silent()
		go func() { _ = r.service.Drain(t.Context()) }()
		waiting.ack()
		waiting.registered(waiting.send(registerMessage(request("a", "1"))))
	})
}

func TestLimitOfRegistrationsSlowsOneHost(t *testing.T) {
	runWith(t, southbound.Options{Limits: southbound.Limits{RegistrationsPerSecond: 1}}, func(t *testing.T, r *rig) {
		began := time.Now()
		for i := range 4 {
			r.from(1).join("a", fmt.Sprint(i))
		}
		slowed := r.open(true)
		r.wantLimited("registrations_per_second", 1)
		if r.from(2).join("b", "1"); time.Since(began) > 0 {
			t.Errorf("others waited %v", time.Since(began))
		}
		if _, err := slowed.stream.Header(); err != nil || time.Since(began) != time.Second {
			t.Errorf("the fifth node waited %v for its headers: %v", time.Since(began), err)
		}
	})
}

// Streams that never register hold up only their own host.
func TestLimitOfSilentStreamsOfAHost(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		api := controllerpb.NewControllerServiceClient(r.from(1).open(true).conn)
		for range 999 {
			if _, err := api.OpenControlChannel(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		began := time.Now()
		if r.from(2).join("a", "1"); time.Since(began) > 0 {
			t.Errorf("a node of another host waited %v", time.Since(began))
		}
	})
}

func TestLimitsOfTheFleetLetANodeWait(t *testing.T) {
	for limit, group := range map[string]string{"groups": "b", "sessions_per_group": "a"} {
		run(t, func(t *testing.T, r *rig) {
			r.setLimits(&slimcppb.Limits{Groups: 1, SessionsPerGroup: 1})
			r.join("a", "1")
			index := r.replica.store.View().Index()
			waiting, answered := r.asks(group, "2")
			answered()
			waiting.announce("x")
			<-time.After(time.Minute)
			r.wantLimited(limit, 1)
			if len(waiting.ended) > 0 || r.replica.store.View().Index() != index+1 || r.service.Stats().Quarantined > 0 { // One write notes that it waits.
				t.Error("the node does not wait, or others pay for it")
			}
			r.setLimits(nil)
			if code := waiting.end(); code != codes.Unavailable {
				t.Errorf("its stream ends with %v", code)
			}
			r.join(group, "2")
		})
	}
}

// Another replica may take the last place while a registration is on its way to the log.
func TestLimitReachedOnThePathRefusesNobody(t *testing.T) {
	for _, provisional := range []bool{false, true} {
		run(t, func(t *testing.T, r *rig) {
			r.join("a", "1")
			resume := r.replica.stall()
			waiting, answered := r.asks("a", "2")
			if synctest.Wait(); provisional {
				answered()
			}
			r.setLimits(&slimcppb.Limits{SessionsPerGroup: 1})
			if resume(); provisional {
				if code := waiting.end(); code != codes.Unavailable {
					t.Errorf("its stream ends with %v", code)
				}
				_, answered = r.asks("a", "2")
			}
			answered()
			r.wantLimited("sessions_per_group", 1)
		})
	}
}

func TestLimitsKeepNamesOutOfTheLog(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.setLimits(&slimcppb.Limits{NamesPerNode: 2, NamesPerGroup: 3})
		first, second := r.join("a", "1"), r.join("a", "2")
		first.announce("a", "b", "c")
		r.wantLimited("names_per_node", 1)
		before := r.replica.announces()
		first.announce(names("more", 0, 2500)...)
		if r.wantLimited("names_per_node", 2501); r.replica.announces() != before {
			t.Error("names over the limit were proposed")
		}
		second.announce("d", "e")
		r.wantLimited("names_per_group", 1)
		first.withdraw("a")
		first.announce("f")
		if synctest.Wait(); r.announced("a/1") != "b f" || r.announced("a/2") != "d" {
			t.Errorf("announced are %q and %q", r.announced("a/1"), r.announced("a/2"))
		}
	})
}

func TestChurnAtALimitDoesNotCauseAListEachSecond(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.setLimits(&slimcppb.Limits{NamesPerNode: 1})
		told, n := r.bursts(), r.join("a", "n")
		overflow := func() {
			n.announce("fits", "is-kept-out")
			synctest.Wait()
			n.withdraw("fits")
			bubble.Pass(1501 * time.Millisecond)
		}
		for range 80 {
			overflow()
		}
		if len(told) < 7 || len(told) > 9 {
			t.Errorf("the leader was told %d times in two minutes", len(told))
		}
		bubble.Pass(2 * time.Minute)
		for range 3 {
			before := len(told)
			if overflow(); len(told) != before+1 {
				t.Error("the leader is not told at once of a rare overflow")
			}
			bubble.Pass(10 * time.Second)
		}
	})
}

func TestLimitOfConnectionDetails(t *testing.T) {
	runWith(t, southbound.Options{Limits: southbound.Limits{ConnectionDetails: 2}}, func(t *testing.T, r *rig) {
		r.join("a", "1", external(""), external(""), external("c:1"))
		r.wantLimited("connection_details", 1)
		if node, _ := r.replica.store.View().Node("a/1"); len(node.Details) != 2 || node.Details[1].ExternalEndpoint != "c:1" {
			t.Errorf("%v", node.Details)
		}
	})
}

func TestLimitOfTheReplicaSendsANodeElsewhere(t *testing.T) {
	runWith(t, southbound.Options{Limits: southbound.Limits{SessionsPerReplica: 1}}, func(t *testing.T, r *rig) {
		r.join("a", "1")
		waiting := r.open(true)
		<-time.After(10 * time.Second)
		waiting.ack()
		waiting.registered(waiting.send(registerMessage(request("a", "2"))))
		if code := waiting.end(); code != codes.Unavailable {
			t.Errorf("its stream ends with %v", code)
		}
		if _, ok := r.replica.store.View().Node("a/2"); ok {
			t.Error("it was registered")
		}
	})
}

// A node that waits for its group holds neither a session of the replica nor the bytes that
// all unregistered connections share.
func TestLimitOfAGroupCostsOthersNothing(t *testing.T) {
	runWith(t, southbound.Options{Limits: southbound.Limits{SessionsPerReplica: 2}}, func(t *testing.T, r *rig) {
		r.setLimits(&slimcppb.Limits{SessionsPerGroup: 1})
		r.join("a", "1")
		conns := budget.NewConnections(2, 1<<20)
		r.counted.Store(conns)
		waiting, answered := r.from(1).asks("a", "2")
		answered()
		waiting.announce(names("x", 0, 2000)...)
		if synctest.Wait(); r.service.Full() || conns.Counters().Unfinished > 0 {
			t.Errorf("full: %v, %+v", r.service.Full(), conns.Counters())
		}
	})
}
