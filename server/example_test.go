package server_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/northbound"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/server"
)

// A program links two groups through the operators' API, and reads the topology back.
func Example_operatorsAPI() {
	if err := withReplica(linkTwoGroups); err != nil {
		fmt.Println(err)
	}
	// Output: segment default links berlin and paris
}

func linkTwoGroups(ctx context.Context, address string) error {
	// A generated cluster needs credentials.NewTLS here, with the files of an operator's folder.
	connection, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer connection.Close()
	client := controlplanepb.NewControlPlaneServiceClient(connection)

	// With a unique id, such as a UUID, a change that is sent again is made only once.
	change := metadata.AppendToOutgoingContext(ctx, northbound.RequestIDKey, "8d1f6c52-7b0e-4a39-9c44-2e5a0b7d3f61")
	link := &controlplanepb.AddTopologyLinkRequest{Segment: "default", DomainA: "berlin", DomainB: "paris"}
	if _, err := client.AddTopologyLink(change, link); err != nil {
		return err
	}

	list, err := client.ListSegments(ctx, &controlplanepb.SegmentListRequest{})
	if err != nil {
		return err
	}
	for _, segment := range list.GetSegments() {
		for _, edge := range segment.GetEdges() {
			fmt.Println("segment", segment.GetName(), "links", edge.GetDomainA(), "and", edge.GetDomainB())
		}
	}
	return nil
}

// withReplica runs one replica in memory, for as long as use takes.
func withReplica(use func(ctx context.Context, address string) error) error {
	folder, err := os.MkdirTemp("", "example")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(folder) }()
	operators, nodes := "unix://"+filepath.Join(folder, "operators"), "unix://"+filepath.Join(folder, "nodes")
	settings, err := config.Parse("example", fmt.Appendf(nil, `
northbound: {endpoint: %q, tls: {insecure: true}}
southbound: {endpoint: %q, tls: {insecure: true}}`, operators, nodes))
	if err != nil {
		return err
	}
	ctx := context.Background()
	replica := server.New(server.Options{Config: settings})
	if err := replica.Start(ctx); err != nil {
		return err
	}
	err = awaitLeader(replica)
	if err == nil {
		err = use(ctx, operators)
	}
	return errors.Join(err, replica.Stop(ctx))
}

// awaitLeader waits, since a replica without a leader answers a change with UNAVAILABLE.
func awaitLeader(replica *server.Server) error {
	tick, deadline := time.Tick(10*time.Millisecond), time.After(time.Minute)
	for !replica.Serving() {
		select {
		case <-tick:
		case <-deadline:
			return errors.New("the replica has no leader")
		}
	}
	return nil
}
