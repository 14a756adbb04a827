package push_test

import (
	"bytes"
	"math/rand"
	"testing"
	"testing/quick"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

func TestRoutesAreEncodedAsProtobufDoes(t *testing.T) {
	same := func(name fsm.Name, linkID string) bool {
		routes := []*controllerpb.Route{push.Route(name, linkID)}
		want, _ := proto.Marshal(&controllerpb.ConfigurationCommand{RoutesToSet: routes, RoutesToDelete: routes})
		got := push.AppendRoute(push.AppendRoute(nil, push.RoutesToSet, name.Key(), linkID), push.RoutesToDelete, name.Key(), linkID)
		return bytes.Equal(got, want) && len(got) == 2*push.RouteSize(name.Key(), linkID) &&
			proto.Size(push.FirstRoutes(got, 1)) == len(got)/2 && proto.Size(push.FirstRoutes(got, 3)) == len(got)
	}
	if err := quick.Check(same, &quick.Config{Rand: rand.New(rand.NewSource(1))}); err != nil || !same(fsm.Name{}, "") {
		t.Errorf("the encodings differ: %v", err)
	}
}

func TestAPartOfANameIsNeverSent(t *testing.T) {
	if command := push.AppendRoute(nil, push.RoutesToSet, fsm.Name{C0: "\xff"}.Key(), "link"); len(command) > 0 {
		t.Errorf("sent is %q", command)
	}
}
