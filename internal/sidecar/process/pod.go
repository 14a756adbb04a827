package process

import (
	"os"
	"path/filepath"
	"time"

	"github.com/slim-cp/slim-cp/admin"
	"github.com/slim-cp/slim-cp/internal/sidecar"
)

const (
	// servedFile says that the cluster has served a node of this directory.
	servedFile = "served"
	// nodeRestartTime is how long the kubelet may take to act on the check "paired".
	nodeRestartTime = time.Minute
)

// pod has the checks that only the probes of a pod include. They rely on a directory that lasts as long as the pod.
type pod struct {
	dir string
	// restartedAt is zero for the pod's first sidecar.
	restartedAt time.Time
}

// podOf must be called before the sidecar makes its certificates, since these show that another has run.
func podOf(dir string) pod {
	if _, err := os.Stat(filepath.Join(dir, "node.key")); err != nil {
		return pod{dir: dir}
	}
	return pod{dir: dir, restartedAt: time.Now()}
}

// served keeps a new pod unready until the cluster has served its node, so that a rollout of pods which
// the cluster refuses stalls. Neither an outage nor a restart of the sidecar takes that back.
func (p pod) served(status sidecar.Status) admin.Check {
	check, path := admin.Check{Name: "served", Optional: true}, filepath.Join(p.dir, servedFile)
	switch _, err := os.Stat(path); {
	case err == nil:
	case status.Attachments > 0:
		_ = os.WriteFile(path, nil, 0o600) // The next probe tries again, and until a restart the count is enough.
	default:
		check.Problem = "the cluster has not served the node yet: the sidecar's log says why"
	}
	return check
}

// paired fails while the node may be older than its sidecar, so that the kubelet restarts the node too.
//
// A pod is not ready while its sidecar restarts. Say that p1 has dialled its peer p2. Then p2 forgets p1, but
// cannot close a connection that it has accepted. When p1 is ready again, p2 waits for a dial, and p1 sees no
// need for one. The two stay apart until one of their nodes restarts.
func (p pod) paired(status sidecar.Status) admin.Check {
	check := admin.Check{Name: "paired", Optional: true}
	if !p.restartedAt.IsZero() && status.NodesEnded == 0 {
		check.Problem = "the sidecar has restarted, and the node must restart too to find its peers again"
	}
	return check
}

// restartsNode reports whether the node is stopped for the check "paired". Its pod goes on, so it says no goodbye.
func (p pod) restartsNode(status sidecar.Status) bool {
	return p.paired(status).Problem != "" && time.Since(p.restartedAt) < nodeRestartTime
}
