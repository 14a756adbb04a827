package operator

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/bucket"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/s3stub"
)

// bucketWith fills s3://backups with an empty state under each index, stored an hour apart.
func bucketWith(t *testing.T, indexes ...uint64) {
	storage, content := s3stub.New(t), savedState(t)
	storage.Start()
	storage.SetEnvironment(t)
	for i, index := range indexes {
		stored := time.Now().Add(time.Duration(i) * time.Hour)
		url := bucket.ObjectURL("s3://backups", content, fsm.SnapshotInfo{ClusterID: "c1", Index: index}, stored, false)
		storage.Store(url, content, stored)
	}
}

// offlineLinks has a link of beta, whose node is not connected, and a deleted one of alpha, whose node is.
type offlineLinks struct{ guardedFleet }

func (offlineLinks) ListLinks(_ *controlplanepb.LinkListRequest, stream controlplanepb.ControlPlaneService_ListLinksServer) error {
	return errors.Join(
		stream.Send(&controlplanepb.LinkEntry{LinkId: "1", SourceNodeId: "beta/b", DestNodeId: "gamma/g"}),
		stream.Send(&controlplanepb.LinkEntry{LinkId: "2", SourceNodeId: "alpha/gateway-1", DestNodeId: "beta/b", Deleted: true}))
}

func TestTheNewestObjectNeedsNoForceForTheLossesOfGroupsThatAreNotConnected(t *testing.T) {
	isolate(t)
	bucketWith(t, 5)
	got := runLine(t, serve(t, offlineLinks{guardedFleet{stub: &stub{}}}), "snapshot restore s3://backups", ExitDone)
	wantParts(t, got.stderr, "takes all links from these groups: beta, gamma")
}

// unreadableFleet counts the reads of its configuration, which all fail.
type unreadableFleet struct {
	*stub
	code  codes.Code
	reads *atomic.Int32
}

func (u unreadableFleet) GetFleetConfig(context.Context, *slimcppb.GetFleetConfigRequest) (*slimcppb.GetFleetConfigResponse, error) {
	u.reads.Add(1)
	return nil, status.Error(u.code, "broken")
}

// Each question to a cluster that does not answer costs a whole timeout.
func TestARestoreOfAFileAsksOnceAndGoesOnIfTheFleetCannotBeRead(t *testing.T) {
	isolate(t)
	writeFile(t, "saved", string(savedState(t)))
	fleet := unreadableFleet{&stub{}, codes.Internal, new(atomic.Int32)}
	got := runLine(t, serve(t, fleet), "snapshot restore saved", ExitDone)
	if wantParts(t, got.stderr, "may lose their secrets or their links"); fleet.reads.Load() != 1 {
		t.Errorf("the fleet was read %d times", fleet.reads.Load())
	}
}

func TestTheNewestObjectNeedsForceIfItsLossesAreUnknown(t *testing.T) {
	isolate(t)
	bucketWith(t, 5)
	for _, code := range []codes.Code{codes.Internal, codes.Unimplemented} {
		fleet := unreadableFleet{&stub{}, code, new(atomic.Int32)}
		server := serve(t, fleet)
		wantParts(t, runLine(t, server, "snapshot restore s3://backups", ExitFailed).stderr, "cut off", "--force")
		if slices.Contains(fleet.methods, "RestoreSnapshot") {
			t.Errorf("after %v the snapshot was sent", code)
		}
		runLine(t, server, "snapshot restore s3://backups --force", ExitDone)
	}
}

func TestARestoreSaysThatAnOlderLeaderHasSavedNothing(t *testing.T) {
	isolate(t)
	writeFile(t, "saved", string(savedState(t)))
	server := serve(t, &stub{})
	for _, line := range []string{"snapshot restore saved", "snapshot restore saved -o json"} {
		got := runLine(t, server, line, ExitDone).stdout
		if !strings.Contains(got, "older than 0.9.0") || strings.Contains(got, "To undo") {
			t.Errorf("%s prints %s", line, got)
		}
	}
}
