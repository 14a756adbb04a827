package devsocket

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	folderPrefix = "slim-cp-dev-"
	socketName   = "dev.sock"
	// findTimeout bounds the wait for a cluster whose process is suspended.
	findTimeout = 2 * time.Second
	// actTimeout bounds a "kill" or "start" request. It is longer than the cluster's own timeout for an action.
	actTimeout = 2 * time.Minute
	// maxResponseBytes bounds a response. It is enough for the delivery matrix of a simulated fleet
	// with 2,000 groups.
	maxResponseBytes = 512 << 20
)

// Cluster describes a running cluster.
type Cluster struct {
	StartedAt     time.Time `json:"started" yaml:"started"`
	Port          int       `json:"port" yaml:"port"` // the cluster's first port, by which a user selects it
	ConsoleURL    string    `json:"console" yaml:"console"`
	NodesEndpoint string    `json:"nodes_endpoint" yaml:"nodes_endpoint"`
	CAFile        string    `json:"ca_file" yaml:"ca_file"`
	Folder        string    `json:"data_dir" yaml:"data_dir"`
	FleetSocket   string    `json:"fleet_socket" yaml:"fleet_socket"` // for "slim-node ctl"; empty without a fleet
	Replicas      []Replica `json:"replicas" yaml:"replicas"`

	socket string
}

// Replica describes one replica of a dev cluster.
type Replica struct {
	Name   string `json:"name" yaml:"name"`
	Server string `json:"server" yaml:"server"`
	PID    int    `json:"pid" yaml:"pid"` // 0 while the replica is not running
}

// Servers returns the replicas' addresses for operators.
func (c Cluster) Servers() []string {
	var servers []string
	for _, replica := range c.Replicas {
		servers = append(servers, replica.Server)
	}
	return servers
}

// ActionResult is the result of the action "kill" or "start".
type ActionResult struct {
	Replicas []string `json:"replicas" yaml:"replicas"`               // the replicas that were killed or started
	Leader   string   `json:"leader" yaml:"leader"`                   // the leader after the action; empty without a quorum
	Nodes    []string `json:"nodes,omitempty" yaml:"nodes,omitempty"` // the simulated nodes that were killed or started, if the action named nodes
	Changed  bool     `json:"changed" yaml:"changed"`                 // whether any of them was not killed or started before
}

// Listen makes the folder of a new cluster, which the caller removes, and listens in it. It also
// removes the folders of clusters that were killed.
func Listen() (folder string, listener net.Listener, err error) {
	for _, old := range ownFolders() {
		conn, err := net.DialTimeout("unix", filepath.Join(old, socketName), findTimeout)
		if err == nil {
			_ = conn.Close()
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			_ = os.RemoveAll(old) // If this fails, the next start tries again.
		}
	}
	if folder, err = os.MkdirTemp("", folderPrefix); err != nil {
		return "", nil, err
	}
	if listener, err = net.Listen("unix", filepath.Join(folder, socketName)); err != nil {
		return "", nil, errors.Join(fmt.Errorf("%w (if the path is too long for a socket, set TMPDIR to a shorter one)", err), os.Remove(folder))
	}
	return folder, listener, nil
}

// ownFolders returns the folders of this user's dev clusters. It skips any folder that another user
// owns or can enter: that user must not be able to choose the servers that get this user's commands.
func ownFolders() (folders []string) {
	entries, _ := os.ReadDir(os.TempDir()) // An unreadable directory counts as having no clusters.
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), folderPrefix) {
			continue
		}
		info, err := entry.Info()
		if err != nil || info.Mode().Perm() != 0o700 {
			continue
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) == os.Geteuid() {
			folders = append(folders, filepath.Join(os.TempDir(), entry.Name()))
		}
	}
	return folders
}

// Find returns the user's running clusters, the oldest first.
func Find(ctx context.Context) (clusters []Cluster) {
	for _, folder := range ownFolders() {
		cluster := Cluster{socket: filepath.Join(folder, socketName)}
		if Call(ctx, cluster.socket, findTimeout, http.MethodGet, "/", &cluster) == nil && len(cluster.Replicas) > 0 {
			clusters = append(clusters, cluster)
		}
	}
	slices.SortFunc(clusters, func(a, b Cluster) int { return a.StartedAt.Compare(b.StartedAt) })
	return clusters
}

// Act requests the action "kill" or "start". If replica is empty, "kill" applies to the leader, and
// "start" to all stopped replicas.
func (c Cluster) Act(ctx context.Context, action, replica string) (outcome ActionResult, err error) {
	err = Call(ctx, c.socket, actTimeout, http.MethodPost, "/"+action+"?replica="+url.QueryEscape(replica), &outcome)
	return outcome, err
}

// Call sends a request to the HTTP server on a Unix socket, and decodes the JSON response. A status
// other than 200 becomes an error with the server's text.
func Call(ctx context.Context, socket string, limit time.Duration, method, path string, into any) error {
	client := &http.Client{Timeout: limit, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
	}}
	request, err := http.NewRequestWithContext(ctx, method, "http://dev"+path, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("no answer on %s: %w", socket, errors.Unwrap(err))
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	switch {
	case err != nil:
		return fmt.Errorf("read the answer on %s: %w", socket, err)
	case response.StatusCode != http.StatusOK:
		return errors.New(strings.TrimSpace(string(body)))
	}
	return json.Unmarshal(body, into)
}
