package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// replicasFile stores the replicas' advertised addresses in the sidecar's directory. It exists only
// while there are any.
const replicasFile = "replicas.json"

// These patterns match the ids and addresses that a replica's own settings allow. Anything else must
// not reach a log or a proxy request.
var (
	plainID      = regexp.MustCompile(`^[\w.-]{1,128}$`)
	plainAddress = regexp.MustCompile(`^[\w.:%\[\]-]+$`)
)

// savedReplicaList is the content of replicasFile.
type savedReplicaList struct {
	// Endpoint is the controller.endpoint through which the list was received.
	Endpoint string         `json:"endpoint"`
	Replicas []savedReplica `json:"replicas"`
}

type savedReplica struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

func (r savedReplica) valid() bool {
	return plainID.MatchString(r.ID) && len(r.Address) <= note.MaxAddressBytes &&
		plainAddress.MatchString(r.Address) && dial.CheckAddress(r.Address) == nil
}

// replicaCache stores the replica addresses that the cluster has advertised, in memory and on disk (protocol H9).
type replicaCache struct {
	dir, path string
	logger    hclog.Logger

	mu   sync.Mutex
	list savedReplicaList
	// writeFailure is why the list could not be saved, or empty if the file is up to date.
	writeFailure string
}

// loadReplicaCache reads the saved addresses. It never fails, since the configured addresses may
// suffice, and the cluster then sends the list again.
func loadReplicaCache(ctx context.Context, dir, endpoint string, logger hclog.Logger) *replicaCache {
	l := &replicaCache{dir: dir, path: filepath.Join(dir, replicasFile), logger: logger}
	var err error
	l.list, err = filecall.Get(dir, filecall.Timeout, func() (savedReplicaList, error) { return readReplicaList(ctx, l.path) })
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("ignoring the saved addresses of replicas", "error", err)
		// If the file cannot be removed, the next list from the cluster overwrites it, or reports the failure.
		_ = filecall.Run(dir, filecall.Timeout, func() error { return os.Remove(l.path) })
	}
	l.setEndpoint(endpoint)
	return l
}

func readReplicaList(ctx context.Context, path string) (savedReplicaList, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // Reading a pipe would block the start.
		return savedReplicaList{}, fmt.Errorf("%s is no regular file", path)
	}
	text, err := input.Read(ctx, path, input.Settings)
	if err != nil {
		return savedReplicaList{}, err
	}
	var list savedReplicaList
	if err := json.Unmarshal(text, &list); err != nil {
		return savedReplicaList{}, fmt.Errorf("%s: %w", path, err)
	}
	if len(list.Replicas) > note.MaxReplicas || slices.ContainsFunc(list.Replicas, func(r savedReplica) bool { return !r.valid() }) {
		return savedReplicaList{}, fmt.Errorf("%s: accepted are at most %d replicas, each with an id and HOST:PORT", path, note.MaxReplicas)
	}
	return list, nil
}

// setEndpoint discards the list if it was received through another endpoint, which may lead to another
// cluster. The caller holds mu.
func (l *replicaCache) setEndpoint(endpoint string) {
	if l.list.Endpoint == endpoint {
		return
	}
	outdated := len(l.list.Replicas) > 0
	l.list = savedReplicaList{Endpoint: endpoint}
	if outdated {
		l.logger.Info("discarding the addresses of replicas, since controller.endpoint has changed")
		l.save()
	}
}

// addresses returns the cached replica addresses, to be tried after the configured ones in endpoint. It
// first discards them if they were received through another endpoint.
func (l *replicaCache) addresses(endpoint string) []string {
	l.mu.Lock()
	l.setEndpoint(endpoint)
	l.mu.Unlock()
	return l.currentAddresses()
}

// currentAddresses returns the cached replica addresses, without checking whether the configured
// endpoint has changed.
func (l *replicaCache) currentAddresses() (addresses []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if dial.IsUnix(l.list.Endpoint) { // The settings for a Unix socket do not apply to dialling a host.
		return nil
	}
	for _, replica := range l.list.Replicas {
		addresses = append(addresses, replica.Address)
	}
	return addresses
}

// update replaces the cached list of replicas, and saves it. A member keeps its old address if the new
// list has none for it, as happens while it is down. That member may later be the only one that
// can be reached.
func (l *replicaCache) update(list *slimcppb.ReplicaList) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var replicas []savedReplica
	var addresses []string
	for _, member := range list.GetReplicas() {
		replica := savedReplica{ID: member.GetReplicaId(), Address: member.GetSiteAddress()}
		before := slices.IndexFunc(l.list.Replicas, func(r savedReplica) bool { return r.ID == replica.ID })
		if member.SiteAddress == nil && before >= 0 {
			replica = l.list.Replicas[before]
		}
		if replica.valid() && len(replicas) < note.MaxReplicas {
			replicas, addresses = append(replicas, replica), append(addresses, replica.Address)
		}
	}
	if !slices.Equal(replicas, l.list.Replicas) {
		l.logger.Info("learnt the addresses of the replicas", "addresses", addresses)
		l.list.Replicas = replicas
		l.save()
	}
}

// retrySave retries a failed save. It returns the reason if that still fails, or "".
func (l *replicaCache) retrySave() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writeFailure != "" {
		l.save()
	}
	return l.writeFailure
}

// save brings the file up to date. The caller holds mu.
func (l *replicaCache) save() {
	list := l.list
	err := filecall.Run(l.dir, filecall.Timeout, func() error { return writeReplicaList(l.path, list) })
	if err != nil && l.writeFailure == "" {
		l.logger.Error("cannot save the addresses of the replicas, so a restart would lose them: make dir writable", "error", err)
	}
	l.writeFailure = note.WriteFailure(l.path, err)
}

func writeReplicaList(path string, list savedReplicaList) error {
	if len(list.Replicas) > 0 {
		return durable.Replace(path, func(file *os.File) error { return json.NewEncoder(file).Encode(list) })
	}
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) { // A read-only disk would refuse even to remove a missing file.
		return nil
	}
	return os.Remove(path)
}
