package roster

import (
	"sync"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// Options configures a Roster.
type Options struct {
	ReplicaID, BootID string
	// Address is where sites reach this replica. It may be empty.
	Address string
	// Members returns the ids in Raft's configuration.
	Members func() []string
	// Conn returns the connection to another member's cluster port.
	Conn   func(id string) (*grpc.ClientConn, error)
	Logger hclog.Logger
}

// Roster stores the page (address and sidecar reports) of each cluster member. Create it with New.
type Roster struct {
	slimcppb.UnimplementedRosterServiceServer
	options Options

	mu sync.Mutex
	// pages maps replica ids to pages, for this replica and each member that has responded.
	pages map[string]*replicaPage
	// ownPageChanged is closed and replaced when this replica's page changes. trafficChanged is closed and
	// replaced when only the page's traffic changes.
	ownPageChanged, trafficChanged chan struct{}
}

// New returns a roster that contains only this replica until Run is called.
func New(options Options) *Roster {
	own := &replicaPage{
		bootID: options.BootID, address: options.Address,
		reports: map[uint64]*slimcppb.SidecarReport{}, traffic: map[uint64]*slimcppb.TrafficReport{},
	}
	return &Roster{
		options: options, pages: map[string]*replicaPage{options.ReplicaID: own},
		ownPageChanged: make(chan struct{}), trafficChanged: make(chan struct{}),
	}
}

// SetAddress changes the address at which sites reach this replica.
func (r *Roster) SetAddress(address string) {
	r.updateOwnPage(func(own *replicaPage) { own.address = address })
}

// SetReport stores the sidecar's report for one of this replica's sessions. A nil report deletes the
// session's report and traffic.
func (r *Roster) SetReport(counter uint64, report *slimcppb.SidecarReport) {
	r.updateOwnPage(func(own *replicaPage) {
		if report == nil {
			delete(own.reports, counter)
			delete(own.traffic, counter)
		} else {
			own.reports[counter] = report
		}
	})
}

func (r *Roster) updateOwnPage(change func(*replicaPage)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(r.pages[r.options.ReplicaID])
	close(r.ownPageChanged)
	r.ownPageChanged = make(chan struct{})
}

// Report returns the sidecar's report for a session at any replica, or nil if there is none. The caller
// must not change it.
func (r *Roster) Report(session fsm.SessionName) *slimcppb.SidecarReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.pages[session.ReplicaID]; p != nil && p.bootID == session.BootID {
		return p.reports[session.Counter]
	}
	return nil
}

// Replicas returns the list of replicas and their addresses that sidecars are sent. It returns nil
// while this replica is not a member of a cluster.
func (r *Roster) Replicas() *slimcppb.ReplicaList {
	members := r.options.Members()
	if len(members) == 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	list := &slimcppb.ReplicaList{}
	for _, id := range members[:min(len(members), note.MaxReplicas)] {
		listed := &slimcppb.ListedReplica{ReplicaId: id}
		if p := r.pages[id]; p != nil {
			listed.SiteAddress = new(p.address)
		}
		list.Replicas = append(list.Replicas, listed)
	}
	return list
}
