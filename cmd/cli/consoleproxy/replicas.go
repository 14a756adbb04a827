package consoleproxy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/dial"
)

const (
	// answerTimeout is the timeout for the last replica that a request tries. It is above the time
	// after which a replica reports that it is busy, and below the 15 s that the page waits.
	answerTimeout = 12 * time.Second
	// failoverTimeout is the timeout for a replica while another replica remains to be tried. It is
	// above the 3 s that a replica may spend on a query.
	failoverTimeout = 4 * time.Second
)

// ErrUnavailable means that no replica serves the console at the addresses that were tried.
var ErrUnavailable = errors.New("no replica serves the console")

var errRefused = errors.New("no replica accepts the credentials")

// Replicas are the admin listeners of a cluster. Requests go to one listener until it fails, and then
// to the next.
type Replicas struct {
	resolveEndpoints func() ([]dial.Endpoint, error)

	mu sync.Mutex // guards the following fields
	// all has a client for each admin listener. It is nil if the credentials must be read again.
	all []*replica
	// currentAddress is the address of the replica that the next request tries first.
	currentAddress string
}

// NewReplicas returns Replicas that get their admin listeners, with the user's credentials, from
// resolve. resolve must return at least one listener, and is never called concurrently. It is called
// again after all listeners have failed, since a token or a certificate may have been renewed.
func NewReplicas(resolve func() ([]dial.Endpoint, error)) *Replicas {
	return &Replicas{resolveEndpoints: resolve}
}

// Check returns the address of a replica that shows its console to the user.
func (r *Replicas) Check(ctx context.Context) (string, error) {
	got, err := r.get(ctx, "api/cluster", "")
	switch {
	case err != nil:
		return "", err
	case got.status == http.StatusForbidden:
		return "", fmt.Errorf("%s refuses: %s", got.replicaAddress, got.errorText())
	case got.status != http.StatusOK:
		return "", fmt.Errorf("%w: %s: %s", ErrUnavailable, got.replicaAddress, got.errorText())
	}
	return got.replicaAddress, nil
}

// get fetches a path below /console/. It blocks until a replica has answered, or all replicas have failed.
func (r *Replicas) get(ctx context.Context, path, query string) (*bufferedResponse, error) {
	replicas, err := r.inFailoverOrder()
	if err != nil {
		return nil, err
	}
	var failures []string
	cause := ErrUnavailable
	for i, asked := range replicas {
		limit := failoverTimeout
		if i == len(replicas)-1 {
			limit = answerTimeout
		}
		got, err := asked.get(ctx, limit, path, query)
		if ctx.Err() != nil { // The browser has left the page, which is no failure of the replica.
			return nil, ctx.Err()
		}
		if err == nil {
			return got, nil
		}
		if errors.Is(err, errLogin) {
			cause = errRefused
		}
		failures = append(failures, fmt.Sprintf("%s: %v", asked.endpoint.Address, err))
		r.failOver(asked, replicas[(i+1)%len(replicas)])
	}
	r.dropCredentials()
	slices.Sort(failures) // Each request may begin at another replica, and the page's error must not change with that.
	return nil, fmt.Errorf("%w: %s", cause, strings.Join(failures, "; "))
}

// inFailoverOrder returns the replicas, beginning with the current one.
func (r *Replicas) inFailoverOrder() ([]*replica, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		endpoints, err := r.resolveEndpoints()
		if err != nil {
			return nil, err
		}
		for _, endpoint := range endpoints {
			r.all = append(r.all, newReplica(endpoint))
		}
	}
	first := max(0, slices.IndexFunc(r.all, func(each *replica) bool { return each.endpoint.Address == r.currentAddress }))
	r.currentAddress = r.all[first].endpoint.Address
	return slices.Concat(r.all[first:], r.all[:first]), nil
}

// failOver makes later requests begin at the next replica, unless another request has already failed over.
func (r *Replicas) failOver(failed, next *replica) {
	failed.transport.CloseIdleConnections() // Idle connections would hang too if the replica's machine is gone.
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.currentAddress == failed.endpoint.Address {
		r.currentAddress = next.endpoint.Address
	}
}

func (r *Replicas) dropCredentials() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = nil
}
