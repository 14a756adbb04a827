package roster_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/roster"
)

// pair is the roster of the replica "a", which watches whatever runs as "b".
type pair struct {
	*roster.Roster
	t       *testing.T
	members atomic.Pointer[[]string]
	port    atomic.Pointer[bufconn.Listener]
}

func newPair(t *testing.T) *pair {
	t.Helper()
	p := &pair{t: t}
	p.members.Store(&[]string{"a", "b"})
	conn, err := grpc.NewClient("passthrough:///b", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<20)), // That is the limit of the cluster port.
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return p.port.Load().DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	p.Roster = roster.New(roster.Options{
		ReplicaID: "a", Address: "a:1", Logger: hclog.NewNullLogger(),
		Members: func() []string { return *p.members.Load() },
		Conn:    func(string) (*grpc.ClientConn, error) { return conn, nil },
	})
	go p.Run(t.Context())
	return p
}

// startB serves a roster as "b". Nil stands for a replica that does not serve its page.
func (p *pair) startB(b *roster.Roster) (stop func()) {
	server, port := grpc.NewServer(), bufconn.Listen(64<<10)
	if b != nil {
		b.Register(server)
	}
	p.port.Store(port)
	go func() { _ = server.Serve(port) }()
	p.t.Cleanup(server.Stop)
	return server.Stop
}

func settle() {
	<-time.After(time.Minute)
	synctest.Wait()
}

// expect compares the list, and the version at the first session of the first boot of "b".
func (p *pair) expect(wantList, wantVersion string) {
	p.t.Helper()
	settle()
	var words []string
	for _, replica := range p.Replicas().GetReplicas() {
		word := replica.GetReplicaId()
		if replica.SiteAddress != nil {
			word += "=" + replica.GetSiteAddress()
		}
		words = append(words, word)
	}
	if list, version := strings.Join(words, " "), p.Report(atB(1)).GetVersion(); list != wantList || version != wantVersion {
		p.t.Errorf("got %q and %q, want %q and %q", list, version, wantList, wantVersion)
	}
}

func atB(counter uint64) fsm.SessionName {
	return fsm.SessionName{ReplicaID: "b", BootID: "first", Counter: counter}
}

func TestRosterFollowsAMemberThroughItsLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		stop := p.startB(nil)
		p.expect("a=a:1 b", "")

		stop()
		b := roster.New(roster.Options{ReplicaID: "b", BootID: "first", Address: "b:1"})
		stop = p.startB(b)
		p.expect("a=a:1 b=b:1", "")
		b.SetAddress("b:2")
		b.SetReport(1, &slimcppb.SidecarReport{Version: "1"})
		p.expect("a=a:1 b=b:2", "1")
		b.SetReport(1, nil)
		p.expect("a=a:1 b=b:2", "")
		b.SetReport(1, &slimcppb.SidecarReport{Version: "2\n\x1b"})
		p.expect("a=a:1 b=b:2", "2??")

		stop()
		p.expect("a=a:1 b=b:2", "")
		b = roster.New(roster.Options{ReplicaID: "b", BootID: "second"})
		b.SetReport(1, &slimcppb.SidecarReport{Version: "of another session"})
		p.startB(b)
		p.expect("a=a:1 b=", "")

		p.members.Store(&[]string{"a"})
		p.expect("a=a:1", "")
	})
}

func TestLargeFleetWithFullDisksFitsIntoAPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sessions = 10_000
		p, b := newPair(t), roster.New(roster.Options{ReplicaID: "b", BootID: "first"})
		for counter := range uint64(sessions) {
			b.SetReport(counter, &slimcppb.SidecarReport{Version: "1", WriteFailure: fmt.Sprintf("%0500d", counter)})
		}
		p.startB(b)
		settle()
		for counter := range uint64(sessions) {
			if report := p.Report(atB(counter)); report.GetVersion() != "1" || report.GetWriteFailure() == "" {
				t.Fatalf("session %d has the report %v", counter, report)
			}
		}
	})
}
