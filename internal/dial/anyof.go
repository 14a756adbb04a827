package dial

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
)

const (
	// Once one name is resolved, the others have lookupGrace. If that attempt fails, the next one is
	// patient: the replica that lives may be the one whose name is slow.
	lookupGrace, patientGrace = 200 * time.Millisecond, 8 * time.Second
	// anyReplica has gRPC dial the addresses in a random order, one more every 250 ms, and use the
	// first that answers. So the sidecars spread over the replicas, and a dead one costs little.
	anyReplica = `{"loadBalancingConfig": [{"pick_first": {"shuffleAddressList": true}}]}`
)

// anyOf returns the options with which a connection to a target of the scheme "dns" or "passthrough"
// goes to any of the addresses instead. Each is HOST:PORT. Without lookUp a proxy resolves the names.
func anyOf(ctx context.Context, addresses []string, patient bool, lookUp func(context.Context, string) ([]string, error)) ([]grpc.DialOption, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		found []resolver.Address
		err   error
	}
	results := make(chan result, len(addresses))
	for _, address := range addresses {
		go func() {
			host, port, err := net.SplitHostPort(address)
			hosts := []string{host}
			if lookUp != nil {
				hosts, err = lookUp(ctx, host)
			}
			r := result{err: err}
			for _, each := range hosts {
				r.found = append(r.found, resolver.Address{
					Addr: net.JoinHostPort(each, port), ServerName: address, Attributes: attributes.New(dialledAs{}, address),
				})
			}
			results <- r
		}()
	}
	all, grace := result{}, lookupGrace
	if patient {
		grace = patientGrace
	}
	for range addresses {
		r := <-results
		if all = (result{append(all.found, r.found...), r.err}); r.err == nil {
			defer time.AfterFunc(grace, cancel).Stop()
		}
	}
	if len(all.found) == 0 {
		return nil, all.err
	}
	options := []grpc.DialOption{grpc.WithDefaultServiceConfig(anyReplica)}
	for _, scheme := range []string{"dns", "passthrough"} {
		fixed := manual.NewBuilderWithScheme(scheme)
		fixed.InitialState(resolver.State{Addresses: all.found})
		options = append(options, grpc.WithResolvers(fixed))
	}
	return options, nil
}
