package cluster

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// errAlone refuses what only one of several replicas can do.
var errAlone = errors.New("this replica has no cluster section")

// alone stands in for the other replicas where there are none. All in which a lone replica
// differs is here and in startAlone.
type alone struct {
	raft consensus
}

// A lone replica has no cluster port.

func (alone) ConnTo(string, bool) (*grpc.ClientConn, error) { return nil, errAlone }
func (alone) Register(func(grpc.ServiceRegistrar))          {}
func (alone) Serve()                                        {}
func (alone) StopServing()                                  {}
func (alone) Close() error                                  { return nil }

// It is its own majority, and no other leader will come.

func (a alone) confirm(uint64) error                           { return a.raft.verify() }
func (alone) leaderIndex(context.Context) (uint64, error)      { return 0, ErrNoLeader }
func (alone) mayRetry(context.Context, <-chan struct{}) bool   { return false }
func (alone) confirmed(uint64) []*slimcppb.ConfirmedIndex      { return nil }
func (alone) mayStop(context.Context) bool                     { return true }
func (alone) transfer(context.Context, string) (string, error) { return "", errAlone }
