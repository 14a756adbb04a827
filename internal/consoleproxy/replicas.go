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

	"github.com/slim-cp/slim-cp/internal/dial"
)

const (
	// answerTimeout is above the time after which a replica says that it is busy, and below the 15 s
	// that the page waits.
	answerTimeout = 12 * time.Second
	// passOverAfter is how long a replica has while another can be asked. It is above the 3 s that a
	// replica may spend on a query.
	passOverAfter = 4 * time.Second
)

// ErrUnavailable says that no replica serves the console at the addresses that were asked.
var ErrUnavailable = errors.New("no replica serves the console")

var errRefused = errors.New("no replica accepts the credentials")

// Replicas are the admin listeners of a cluster. One of them is asked until it fails, and then the next.
type Replicas struct {
	resolve func() ([]dial.Endpoint, error)

	mu sync.Mutex // guards the following fields
	// all is nil while the credentials must be read again.
	all []*replica
	// current is the address at which the next request begins.
	current string
}

// NewReplicas takes a function that returns the admin listeners, one at least, with the user's
// credentials. It is called again after all of them have failed, since a token or a certificate may
// have been renewed. It is never called twice at once.
func NewReplicas(resolve func() ([]dial.Endpoint, error)) *Replicas {
	return &Replicas{resolve: resolve}
}

// Check returns the address of a replica that shows its console to the user.
func (r *Replicas) Check(ctx context.Context) (string, error) {
	got, err := r.get(ctx, "api/cluster", "")
	switch {
	case err != nil:
		return "", err
	case got.status == http.StatusForbidden:
		return "", fmt.Errorf("%s refuses: %s", got.from, got.text())
	case got.status != http.StatusOK:
		return "", fmt.Errorf("%w: %s: %s", ErrUnavailable, got.from, got.text())
	}
	return got.from, nil
}

// get asks for a path below the console's. It blocks until a replica has answered, or all have failed.
func (r *Replicas) get(ctx context.Context, path, query string) (*answer, error) {
	replicas, err := r.inOrder()
	if err != nil {
		return nil, err
	}
	var failures []string
	cause := ErrUnavailable
	for i, asked := range replicas {
		limit := passOverAfter
		if i == len(replicas)-1 {
			limit = answerTimeout
		}
		got, err := asked.get(ctx, limit, path, query)
		if ctx.Err() != nil { // The browser has turned to another page, which says nothing of the replica.
			return nil, ctx.Err()
		}
		if err == nil {
			return got, nil
		}
		if errors.Is(err, errLogin) {
			cause = errRefused
		}
		failures = append(failures, fmt.Sprintf("%s: %v", asked.endpoint.Address, err))
		r.passOver(asked, replicas[(i+1)%len(replicas)])
	}
	r.forget()
	return nil, fmt.Errorf("%w: %s", cause, strings.Join(failures, "; "))
}

// inOrder returns the replicas, beginning with the current one.
func (r *Replicas) inOrder() ([]*replica, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		endpoints, err := r.resolve()
		if err != nil {
			return nil, err
		}
		for _, endpoint := range endpoints {
			r.all = append(r.all, newReplica(endpoint))
		}
	}
	first := max(0, slices.IndexFunc(r.all, func(each *replica) bool { return each.endpoint.Address == r.current }))
	r.current = r.all[first].endpoint.Address
	return slices.Concat(r.all[first:], r.all[:first]), nil
}

// passOver has later requests begin at the next replica, unless another request has moved on already.
func (r *Replicas) passOver(failed, next *replica) {
	failed.transport.CloseIdleConnections() // They would hang too if its machine is gone.
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == failed.endpoint.Address {
		r.current = next.endpoint.Address
	}
}

func (r *Replicas) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = nil
}
