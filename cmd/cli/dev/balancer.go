package dev

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	dialTimeout = time.Second
	// acceptRetryDelay is the wait after Accept has failed, for example for lack of file descriptors.
	acceptRetryDelay = 100 * time.Millisecond
)

// balance proxies each connection to a replica that accepts it, until the context ends. It is needed
// because a node has only one address for its control plane, and a browser one for the console. With
// roundRobin it rotates over the replicas; otherwise the first running replica gets all connections.
func balance(ctx context.Context, listener net.Listener, replicas []string, roundRobin bool) {
	var open sync.WaitGroup
	defer open.Wait()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	for first := 0; ctx.Err() == nil; {
		client, err := listener.Accept()
		if err != nil {
			sleep.For(ctx, acceptRetryDelay)
			continue
		}
		order := append(append([]string{}, replicas[first:]...), replicas[:first]...)
		open.Go(func() { forward(ctx, client, order) })
		if roundRobin {
			first = (first + 1) % len(replicas)
		}
	}
}

// forward connects a client to the first replica that accepts, and copies bytes both ways. It closes
// both connections as soon as either ends.
func forward(ctx context.Context, client net.Conn, replicas []string) {
	defer func() { _ = client.Close() }()
	for _, address := range replicas {
		replica, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
		if err != nil {
			continue
		}
		ctx, end := context.WithCancel(ctx)
		var copies sync.WaitGroup
		copies.Go(func() { _, _ = io.Copy(replica, client); end() })
		copies.Go(func() { _, _ = io.Copy(client, replica); end() })
		<-ctx.Done()
		_, _ = replica.Close(), client.Close()
		copies.Wait()
		return
	}
}
