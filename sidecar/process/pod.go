package process

import (
	"os"
	"path/filepath"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/network/admin"
	"github.com/slim-cp/slim-cp/sidecar"
)

const (
	// servedFile is a marker file that exists once the cluster has served a node with this directory.
	servedFile = "served"
	// nodeRestartTime is how long the kubelet may take to restart the node after the sidecar has
	// restarted, which fails the health check "paired".
	nodeRestartTime = time.Minute
)

// podChecks has the optional health checks for a Kubernetes pod's probes. They rely on a directory that
// lasts as long as the pod.
type podChecks struct {
	dir string
	// restartedAt is when this sidecar started, if it has replaced an earlier one in the pod. Otherwise
	// it is zero.
	restartedAt time.Time
}

// newPodChecks returns the pod's health checks. Call it before the sidecar creates its certificates,
// since it takes existing ones as a sign that the sidecar has restarted.
func newPodChecks(dir string) podChecks {
	if _, err := os.Stat(filepath.Join(dir, "node.key")); err != nil {
		return podChecks{dir: dir}
	}
	return podChecks{dir: dir, restartedAt: time.Now()}
}

// servedCheck keeps a new pod unready until the cluster has served its node, so that a rollout of pods
// which the cluster refuses stalls. Once it has passed, neither an outage nor a restart of the sidecar
// makes it fail.
func (p podChecks) servedCheck(status sidecar.Status) admin.Check {
	check, path := admin.Check{Name: "served", Optional: true}, filepath.Join(p.dir, servedFile)
	served := status.Attachments > 0
	err := filecall.Run(path, filecall.ShortTimeout, func() error {
		_, err := os.Stat(path)
		if err != nil && served {
			return os.WriteFile(path, nil, 0o600)
		}
		return err
	})
	if err != nil && !served { // If the write fails, the next probe retries. Until the sidecar restarts, the check passes without the file.
		check.Problem = "the cluster has not served the node yet: the sidecar's log says why"
	}
	return check
}

// pairedCheck fails if the sidecar has restarted and its node has not, so that the kubelet restarts the node too.
//
// The node must restart to find its peers again, since its pod was not ready while the sidecar
// restarted. Say that node p1 has dialled its peer p2, and p1's sidecar restarts. Then p2 forgets p1,
// but cannot close a connection that it has accepted. When p1 is ready again, p2 waits for a dial, but
// p1 still has its connection. The two stay apart until one of them restarts.
func (p podChecks) pairedCheck(status sidecar.Status) admin.Check {
	check := admin.Check{Name: "paired", Optional: true}
	if !p.restartedAt.IsZero() && status.NodesEnded == 0 {
		check.Problem = "the sidecar has restarted, and the node must restart too to find its peers again"
	}
	return check
}

// isRestartingNode reports whether the kubelet is stopping the node only to restart it after the
// sidecar's own restart (see pairedCheck). The pod goes on, so the node's end is not reported as final.
func (p podChecks) isRestartingNode(status sidecar.Status) bool {
	return p.pairedCheck(status).Problem != "" && time.Since(p.restartedAt) < nodeRestartTime
}
