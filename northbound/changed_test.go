package northbound

import (
	"context"
	"crypto/sha256"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ownSites returns the client that the command slim-cp has as an admin.
func (f *fleet) ownSites(t *testing.T) slimcppb.SiteServiceClient {
	server := NewServer(NewService(f.options()), NewHealth(), NewLiveAccess(Access{AnonymousAdmin: true}))
	return slimcppb.NewSiteServiceClient(connect(t, server, grpc.WithUserAgent("slim-cp")))
}

// wantChanged makes a call, and checks what its answer says about a change.
func wantChanged[Request, Response any](
	ctx context.Context, t *testing.T, want bool, call func(context.Context, *Request, ...grpc.CallOption) (*Response, error), request *Request,
) {
	t.Helper()
	var header metadata.MD
	if _, err := call(ctx, request, grpc.Header(&header)); err != nil || !slices.Equal(header.Get(ChangedKey), []string{strconv.FormatBool(want)}) {
		t.Errorf("%T: changed is %q, want %t: %v", request, header.Get(ChangedKey), want, err)
	}
}

// openInvitation invites a group, and returns the hash of the code.
func (f *fleet) openInvitation(group string) []byte {
	hash := sha256.Sum256([]byte(group))
	f.do(&slimcppb.Invite{Group: group, CodeHash: hash[:], LifeNanos: int64(time.Hour), Replace: true})
	return hash[:]
}

func TestARetriedChangeStillSaysThatItHasChangedSomething(t *testing.T) {
	sites, request := fleetWithSecret(t).ownSites(t), &slimcppb.EvictRequest{Group: "a", Force: true}
	retried := metadata.AppendToOutgoingContext(t.Context(), RequestIDKey, uuid.NewString())
	wantChanged(retried, t, true, sites.Evict, request)
	wantChanged(retried, t, true, sites.Evict, request)
	wantChanged(t.Context(), t, false, sites.Evict, request)
}

func TestARepeatedEvictionClosesANewInvitation(t *testing.T) {
	f := fleetWithSecret(t)
	sites, request := f.ownSites(t), &slimcppb.EvictRequest{Group: "a", Force: true}
	wantChanged(t.Context(), t, true, sites.Evict, request)
	id := fsm.InvitationID(f.openInvitation("a"))
	wantChanged(t.Context(), t, true, sites.Evict, request)
	if fsm.CheckOpen(f.view().Invitation(id), f.clock) == nil {
		t.Error("the invitation is still open")
	}
	wantChanged(t.Context(), t, false, sites.Evict, request)
}

func TestRemovingAGroupThatIsOnlyInvitedClosesItsInvitation(t *testing.T) {
	f := fleetWithSecret(t)
	sites, request := f.ownSites(t), &slimcppb.RemoveSecretRequest{Group: "new"}
	id := fsm.InvitationID(f.openInvitation("new"))
	wantChanged(t.Context(), t, true, sites.RemoveSecret, request)
	if fsm.CheckOpen(f.view().Invitation(id), f.clock) == nil {
		t.Error("the invitation is still open")
	}
	wantChanged(t.Context(), t, false, sites.RemoveSecret, request)
}

func TestAUsedInvitationCannotBeRevoked(t *testing.T) {
	f := fleetWithSecret(t)
	hash := f.openInvitation("new")
	f.do(&slimcppb.Redeem{CodeHash: hash, Secret: secretOf("new", goodSecret)})
	_, err := f.ownSites(t).RevokeInvitation(t.Context(), &slimcppb.RevokeInvitationRequest{Id: fsm.InvitationID(hash)})
	if status.Code(err) != codes.FailedPrecondition {
		t.Errorf("the site has joined, and the answer is %v", err)
	}
}
