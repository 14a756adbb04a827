package northbound

import (
	"context"
	"crypto/sha256"
	"io"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// changingNothing are the methods that need more than the role reader, and change nothing by themselves.
// Change and Restore call the methods of changeRequests.
var changingNothing = []string{
	"Ping", "PreviewFleetConfig", "ListInvitations", "ListChanges", "SaveSnapshot", "Logs", "Diagnostics", "Change", "Restore",
}

func changeRequests() map[string]proto.Message {
	const secret = "another secret, of 32 bytes or more"
	hash := sha256.Sum256(invitationCode)
	return map[string]proto.Message{
		"AddSegment":         &controlplanepb.AddSegmentRequest{Name: "new"},
		"RemoveSegment":      &controlplanepb.RemoveSegmentRequest{Name: "old"},
		"AddTopologyLink":    &controlplanepb.AddTopologyLinkRequest{DomainA: "a", DomainB: "c", Segment: "old"},
		"RemoveTopologyLink": &controlplanepb.RemoveTopologyLinkRequest{DomainA: "a", DomainB: "b", Segment: "old"},
		"AddDomain":          &controlplanepb.AddDomainRequest{DomainName: "c", Secret: secret},
		"AddGroup":           &controlplanepb.AddDomainRequest{DomainName: "c", Secret: secret},
		"RemoveDomain":       &controlplanepb.RemoveDomainRequest{DomainName: "known"},
		"RemoveGroup":        &controlplanepb.RemoveDomainRequest{DomainName: "known"},
		"DrainNode":          &slimcppb.DrainNodeRequest{NodeId: "a/1"},
		"UndrainNode":        &slimcppb.UndrainNodeRequest{NodeId: "a/drained"},
		"ForgetNode":         &slimcppb.ForgetNodeRequest{NodeId: "gone/1"},
		"ForgetGroup":        &slimcppb.ForgetGroupRequest{Group: "gone"},
		"SetSecret":          &slimcppb.SetSecretRequest{Group: "c", Secret: secret},
		"RemoveSecret":       &slimcppb.RemoveSecretRequest{Group: "known"},
		"Evict":              &slimcppb.EvictRequest{Group: "gone", Force: true},
		"Allow":              &slimcppb.AllowRequest{Group: "evicted"},
		"Invite":             &slimcppb.InviteRequest{Group: "c", CodeHash: make([]byte, sha256.Size), LifeNanos: int64(time.Hour)},
		"RevokeInvitation":   &slimcppb.RevokeInvitationRequest{Id: fsm.InvitationID(hash[:])},
		"Redeem":             &slimcppb.RedeemRequest{Code: invitationCode, Secret: secret},
		"ApplyFleetConfig":   &slimcppb.ApplyFleetConfigRequest{Config: ruled(false), Force: true},
		"Init":               &slimcppb.InitRequest{},
		"Join":               &slimcppb.JoinClusterRequest{Address: "cp-1:50053"},
		"Leave":              &slimcppb.LeaveRequest{},
		"RemoveReplica":      &slimcppb.RemoveReplicaRequest{Replica: "x"},
		"AllowReplica":       &slimcppb.AllowReplicaRequest{Name: "removed"},
		"PromoteReplica":     &slimcppb.PromoteReplicaRequest{Replica: "x"},
		"DemoteReplica":      &slimcppb.DemoteReplicaRequest{Replica: "x"},
		"TransferLeadership": &slimcppb.TransferLeadershipRequest{},
		"FinalizeUpgrade":    &slimcppb.FinalizeUpgradeRequest{},
		"LogLevel":           &slimcppb.LogLevelRequest{Level: "debug"},
		"RestoreSnapshot":    nil,
	}
}

var invitationCode = []byte("sixteen bytes...")

// changeableFleet returns a fleet in which each of changeRequests changes something, and its operator.
func changeableFleet(t *testing.T) (*fleet, *client) {
	t.Helper()
	f := newFleet(t)
	f.register("a/1")
	f.register("a/drained")
	f.do(&slimcppb.DrainNode{NodeId: "a/drained", Drained: true})
	f.dieWith("gone/1", "app")
	f.do(&slimcppb.RemoveReplica{ReplicaId: "removed-00000009"})
	f.useSharedSecrets()
	options := f.options()
	options.Monitor = &Monitor{Log: logging.New(io.Discard, hclog.Info, false)}
	options.Cluster = &member{
		id: leaderID, leads: true, status: []cluster.Status{{}},
		onLeave: func(from *slimcppb.Caller) { // The leader does this.
			f.apply(&slimcppb.Command{Caller: from, Payload: &slimcppb.Command_Note{Note: &slimcppb.Note{}}})
		},
	}
	operator, hash := dial(t, options), sha256.Sum256(invitationCode)
	sites := slimcppb.NewSiteServiceClient(operator.connection)
	must.Value(operator.AddSegment(t.Context(), &controlplanepb.AddSegmentRequest{Name: "old"}))
	must.Value(operator.AddTopologyLink(t.Context(), &controlplanepb.AddTopologyLinkRequest{DomainA: "a", DomainB: "b", Segment: "old"}))
	must.Value(sites.SetSecret(t.Context(), &slimcppb.SetSecretRequest{Group: "known", Secret: goodSecret}))
	must.Value(sites.Evict(t.Context(), &slimcppb.EvictRequest{Group: "evicted", Force: true}))
	must.Value(sites.Invite(t.Context(), &slimcppb.InviteRequest{Group: "invited", CodeHash: hash[:], LifeNanos: int64(time.Hour)}))
	return f, operator
}

func TestEveryChangeIsInTheAuditList(t *testing.T) {
	for method, role := range neededRoles {
		name := path.Base(method)
		if role <= caller.Reader || slices.Contains(changingNothing, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			request, isListed := changeRequests()[name]
			if !isListed {
				t.Fatal("add the method to changeRequests, or to changingNothing")
			}
			f, operator := changeableFleet(t)
			before := len(f.view().History())
			must.Succeed(t, callForChange(t.Context(), operator, method, request))
			if entry := changeNumber(t, operator, before); entry.GetCaller().GetAction() == "" || entry.GetErrorName() != "" {
				t.Errorf("the entry is %v", entry)
			}
		})
	}
}

func callForChange(ctx context.Context, operator *client, method string, request proto.Message) error {
	switch request := request.(type) {
	case nil:
		_, err := restore(ctx, operator, 10, true)
		return err
	case *slimcppb.JoinClusterRequest:
		stream, err := operator.Join(ctx, request)
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	return operator.connection.Invoke(ctx, method, request, &emptypb.Empty{})
}

func TestLeaderAuditsTheRemovalOfTheReplicaThatWasAsked(t *testing.T) {
	for replica, want := range map[string]int{"cp-2": 2, "cp-3": 1} { // Here the follower can still write its own entry.
		p := newPair(t)
		must.Value(p.RemoveReplica(t.Context(), &slimcppb.RemoveReplicaRequest{Replica: replica}))
		if entry := changeNumber(t, p.client, want-1); entry.GetCaller().GetSubject() != "replica="+replica {
			t.Errorf("the entry is %v", entry)
		}
	}
}
