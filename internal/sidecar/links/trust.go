package links

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/linkkey"
	"github.com/slim-cp/slim-cp/internal/sidecar/inbound"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sidecar/routewait"
	"github.com/slim-cp/slim-cp/internal/sidecar/traffic"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// repeatAfter is how often the log repeats that files or port cannot be kept current.
	repeatAfter = time.Minute
	readTimeout = 2 * time.Second
	// nodeDialTimeout bounds a connection to the node, which is on this machine.
	nodeDialTimeout = 3 * time.Second
)

// Options are what a Trust needs.
type Options struct {
	Settings
	// Dir gets the node's files, with the mode FileMode.
	Dir      string
	FileMode fs.FileMode
	// Secret returns the group's secret as the sidecar's settings have it now.
	Secret func(context.Context) (string, error)
	// RouteWait delays first messages on the accepted links. It may be nil.
	RouteWait *routewait.Stage
	Logger    hclog.Logger
}

// Trust keeps the node's files and the port for links in step with what the cluster says.
// Create it with New.
type Trust struct {
	options Options
	gate    *inbound.Gate

	mu       sync.Mutex
	files    files
	identity *Identity               // It is nil until the first registration has succeeded.
	list     *slimcppb.NeighbourList // It is nil while the port must be shut.
	// evictions has the last count of each neighbour's evictions. It outlasts the list, as connections do.
	evictions map[string]uint64
	loggedAt  time.Time
	// noRoom says why the files of a key that is not in use yet could not be written.
	noRoom error
}

// Identity is how a node's site proves itself on links.
type Identity struct {
	group       string
	key         *linkkey.Key
	certificate tls.Certificate
	// Listener is the node's listener for which the sidecar accepts links, or nil.
	Listener *controllerpb.ConnectionDetails
}

// New fails if the port for links cannot be opened, although that opens for good only with a list.
func New(options Options) (*Trust, error) {
	t := &Trust{options: options, files: files{dir: options.Dir, mode: options.FileMode, caFile: options.CAFile}}
	listen := func() (net.Listener, error) { return net.Listen("tcp", options.Listen) }
	t.gate = inbound.New(inbound.Options{
		Listen: listen, RouteWait: options.RouteWait, Logger: options.Logger,
		DialNode: func() (net.Conn, error) { return net.DialTimeout("tcp", options.Node, nodeDialTimeout) },
	})
	t.evictions = map[string]uint64{}
	t.files.loadAnchors()
	if options.Listen == "" {
		return t, nil
	}
	listener, err := listen()
	if err != nil {
		return nil, fmt.Errorf("links.listen: %w", err)
	}
	return t, listener.Close()
}

// Identify returns the identity that follows from a node's registration and the present secret.
func (t *Trust) Identify(ctx context.Context, node *controllerpb.RegisterNodeRequest) (*Identity, error) {
	key, err := t.readKey(ctx, node.GetDomainName())
	if err != nil {
		return nil, err
	}
	t.rehearse(key) // The registration must say so if the node will not get the key that it stands for.
	identity, host := &Identity{group: node.GetDomainName(), key: key}, ""
	for _, listener := range node.GetConnectionDetails() {
		external, valid := linkkey.Host(listener.GetExternalEndpoint())
		if valid && listener.GetTlsRequired() && t.options.passesTo(listener.GetEndpoint()) {
			identity.Listener, host = listener, external
		}
	}
	identity.certificate, err = key.Certificate(host)
	return identity, err
}

func (t *Trust) readKey(ctx context.Context, group string) (*linkkey.Key, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	secret, err := t.options.Secret(ctx)
	if err != nil {
		return nil, err
	}
	return linkkey.Derive(group, []byte(secret))
}

// Registered takes the identity into use. The cluster has accepted its secret, so the neighbours know its key.
func (t *Trust) Registered(identity *Identity) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.identity == identity {
		return
	}
	t.identity, t.noRoom = identity, nil
	err := t.files.setCertificate(identity.certificate)
	if t.files.anchors == nil {
		err = errors.Join(err, t.files.setAnchors(identity.key, nil))
	}
	t.report(errors.Join(err, t.apply()))
}

// SetNeighbours takes the cluster's list, and may change it. Registered must have been called.
func (t *Trust) SetNeighbours(list *slimcppb.NeighbourList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	keepUnreadableKeys(list, t.list)
	t.list = list
	t.gate.SetGuard(list.GetGuard()) // The terms must be there before the keys that they are for.
	t.report(errors.Join(t.files.setAnchors(t.identity.key, list.GetNeighbours()), t.apply()))
}

// keepUnreadableKeys keeps a replica that cannot decrypt a secret from locking that group out.
func keepUnreadableKeys(list, before *slimcppb.NeighbourList) {
	known := map[string][][]byte{}
	for _, neighbour := range before.GetNeighbours() {
		known[neighbour.GetGroup()] = neighbour.GetKeys()
	}
	for _, neighbour := range list.GetNeighbours() {
		for _, key := range known[neighbour.GetGroup()] {
			if neighbour.GetKeysIncomplete() && !hasKey(neighbour.GetKeys(), key) {
				neighbour.Keys = append(neighbour.Keys, key)
			}
		}
	}
}

func hasKey(keys [][]byte, wanted []byte) bool {
	return slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, wanted) })
}

// Refresh follows a change of ca_file, and tries again what has failed.
func (t *Trust) Refresh() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.identity != nil {
		t.report(t.apply())
	}
}

// apply serves the port first, since an eviction is more urgent than the files.
func (t *Trust) apply() error {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	return errors.Join(t.applyToGate(), t.files.write(ctx))
}

func (t *Trust) applyToGate() error {
	if t.options.Listen == "" || t.list == nil {
		return nil
	}
	if t.identity.Listener == nil {
		return fmt.Errorf("links.node: the node has no listener %s with the metadata external_endpoint "+
			"and client_config: {tls: {insecure: false}}", t.options.Node)
	}
	groupOfKey := map[string]string{}
	for _, neighbour := range t.list.GetNeighbours() {
		for _, key := range neighbour.GetKeys() {
			groupOfKey[string(key)] = neighbour.GetGroup()
		}
	}
	err := t.gate.Open(t.identity.certificate, groupOfKey)
	t.disconnectEvicted(groupOfKey)
	if err != nil {
		return fmt.Errorf("links.listen: %w", err)
	}
	return nil
}

// disconnectEvicted also finds an eviction that has begun and ended between two lists, as when a stolen
// machine is replaced at once. A key that is valid again after that keeps its connections.
func (t *Trust) disconnectEvicted(groupOfKey map[string]string) {
	wasEvicted := map[string]bool{}
	for _, neighbour := range t.list.GetNeighbours() {
		if group := neighbour.GetGroup(); !neighbour.GetKeysIncomplete() {
			wasEvicted[group] = neighbour.GetEvictions() > t.evictions[group]
			t.evictions[group] = neighbour.GetEvictions()
		}
	}
	t.gate.Disconnect("it is evicted", func(from inbound.Peer) bool {
		_, valid := groupOfKey[from.Key]
		return slices.Contains(t.list.GetEvicted(), from.Group) || wasEvicted[from.Group] && !valid
	})
}

func (t *Trust) report(err error) {
	if err != nil && time.Since(t.loggedAt) >= repeatAfter {
		t.loggedAt = time.Now()
		t.options.Logger.Error("new links of the node may fail", "error", err)
	}
}

// HasNewSecret reports whether the settings have another secret than the one in use, and the cluster
// knows it. A secret that the cluster does not know yet must not cost the sidecar its session.
//
// While the new key cannot be written, the sidecar stays with the old secret for as long as that is
// valid. The node still dials with the old key, so the cluster must not take the change for done.
func (t *Trust) HasNewSecret(ctx context.Context) bool {
	t.mu.Lock()
	identity, known := t.identity, t.list.GetOwnKeys()
	t.mu.Unlock()
	others := slices.DeleteFunc(slices.Clone(known), func(key []byte) bool { return bytes.Equal(key, identity.key.Public()) })
	if len(others) > 0 {
		if key, err := t.readKey(ctx, identity.group); err == nil && hasKey(others, key.Public()) {
			return t.rehearse(key) || !hasKey(known, identity.key.Public())
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noRoom = nil
	return false
}

// rehearse reports whether the node can be given a key.
func (t *Trust) rehearse(key *linkkey.Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noRoom = nil
	if !t.files.hasKey(key) {
		t.noRoom = t.files.rehearse()
	}
	if t.noRoom != nil {
		t.report(fmt.Errorf("write the key of a new secret: %w", t.noRoom))
	}
	return t.noRoom == nil
}

// WriteFailures say which of the node's files cannot be written, and why.
func (t *Trust) WriteFailures() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	failures := slices.Clone(t.files.failures)
	if failure := note.WriteFailure(filepath.Join(t.options.Dir, keyFile), t.noRoom); failure != "" && !slices.Contains(failures, failure) {
		failures = append(failures, failure)
	}
	return failures
}

// Shut accepts no more links until the next list. Those that are up stay.
func (t *Trust) Shut() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.list = nil
	t.gate.Shut()
}

// Disconnect is Shut, and closes all accepted links too.
func (t *Trust) Disconnect(reason string) {
	t.Shut()
	t.gate.Disconnect(reason, func(inbound.Peer) bool { return true })
}

// Status does not wait for the disk.
func (t *Trust) Status() inbound.Status { return t.gate.Status() }

// Traffic returns what passes the accepted links.
func (t *Trust) Traffic() *slimcppb.TrafficReport { return t.gate.Traffic() }

// Transit returns what passes the accepted links between other groups.
func (t *Trust) Transit(own traffic.Services) map[string]traffic.Transit { return t.gate.Transit(own) }

// IsWell reports whether the node answers, and most of the accepted links are heard.
func (t *Trust) IsWell(silentAfter time.Duration) bool { return t.gate.IsWell(silentAfter) }
