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
	// acceptPause follows an error such as a lack of descriptors.
	acceptPause = 100 * time.Millisecond
)

// balance passes each connection to a replica that accepts it, until the context ends. A node
// knows its control plane by one address, and a browser its console. With spread, the replicas
// take turns; without, the first one that runs gets all.
func balance(ctx context.Context, listener net.Listener, replicas []string, spread bool) {
	var open sync.WaitGroup
	defer open.Wait()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	for first := 0; ctx.Err() == nil; {
		client, err := listener.Accept()
		if err != nil {
			sleep.For(ctx, acceptPause)
			continue
		}
		order := append(append([]string{}, replicas[first:]...), replicas[:first]...)
		open.Go(func() { forward(ctx, client, order) })
		if spread {
			first = (first + 1) % len(replicas)
		}
	}
}

// forward ends both connections as soon as one of them ends.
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
