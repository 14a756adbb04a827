package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// process is one run of a replica.
type process struct {
	*os.Process
	lifetime context.Context // cancelled when the process exits
}

func (p *process) isRunning() bool { return p != nil && p.lifetime.Err() == nil }

// kill sends SIGKILL, and returns when the process has exited. That is safe: whatever a replica has
// acknowledged is on its disk.
func (p *process) kill() {
	_ = p.Kill() // The process may have exited already.
	<-p.lifetime.Done()
}

// command prepares a child process of this program, without the user's SLIM_CP_ variables and contexts.
// The child has its own process group, so that Ctrl-C reaches only the parent.
func (c *Cluster) command(ctx context.Context, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, c.executable, args...) //nolint:gosec // it is this program, and no shell reads the arguments
	command.Dir = c.folder
	command.Env = append(slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "SLIM_CP_") || strings.HasPrefix(variable, "NOTIFY_SOCKET=")
	}), "SLIM_CP_CONTEXTS_FILE="+os.DevNull)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return command
}

// launch starts a replica, which runs until life ends. The replica exits when its standard input
// closes, so it also ends if the parent is killed.
func (c *Cluster) launch(life context.Context, i int) error {
	name := replicaNames[i]
	log, err := os.OpenFile(c.logFile(i), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the child has its own descriptor
	command := c.command(life, "dev", "replica", name+".yaml")
	command.Stdout, command.Stderr = log, log
	if _, err := command.StdinPipe(); err != nil { // Wait closes the pipe.
		return err
	}
	if err := command.Start(); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	running, ended := context.WithCancel(context.Background())
	c.processes[i].Store(&process{Process: command.Process, lifetime: running})
	c.goroutines.Go(func() {
		_ = command.Wait() // ProcessState has the exit status.
		ended()
		if life.Err() == nil && c.ready.Load() {
			c.options.OnReplicaExit(name, command.ProcessState.String())
		}
	})
	return nil
}

func (c *Cluster) logFile(i int) string { return filepath.Join(c.folder, replicaNames[i]+".log") }

// lastLogLine returns the last line that a replica has logged.
func (c *Cluster) lastLogLine(i int) string {
	const most = 1024
	log, err := os.Open(c.logFile(i))
	if err != nil {
		return err.Error()
	}
	defer func() { _ = log.Close() }()
	info, err := log.Stat()
	if err != nil {
		return err.Error()
	}
	end := make([]byte, most)
	n, _ := log.ReadAt(end, max(info.Size()-most, 0)) // A short log gives io.EOF.
	text := strings.TrimSpace(string(end[:n]))
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// runningReplicas returns the indexes of the replicas whose processes are running.
func (c *Cluster) runningReplicas() (indexes []int) {
	for i := range replicaNames {
		if c.processes[i].Load().isRunning() {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// awaitLeader waits until all running replicas are ready voters under one leader, and returns the
// leader's name. It returns "" at once if too few run for a quorum. It fails if a replica listed in
// must has exited.
func (c *Cluster) awaitLeader(ctx context.Context, must ...int) (leader string, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		alive := c.runningReplicas()
		for _, i := range must {
			if !slices.Contains(alive, i) {
				return "", fmt.Errorf("%s has ended: %s", replicaNames[i], c.lastLogLine(i))
			}
		}
		if len(alive) <= len(replicaNames)/2 {
			return "", nil
		}
		if leader, err = c.readyLeader(ctx, alive); err == nil {
			return leader, nil
		}
		if !sleep.For(ctx, pollInterval) {
			return "", fmt.Errorf("gave up after %v: %w", waitTimeout, err)
		}
	}
}

// connect prepares a connection to the operators' API of a replica.
func (c *Cluster) connect(replica int) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+c.ports.replicaAddresses(northbound)[replica],
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
}

// readyLeader fetches the cluster's status from the first of the given replicas, and returns the
// leader's name. It fails unless all of them are ready voters and one of them leads.
func (c *Cluster) readyLeader(ctx context.Context, replicas []int) (leader string, err error) {
	connection, err := c.connect(replicas[0])
	if err != nil {
		return "", err
	}
	defer func() { _ = connection.Close() }()
	answer, err := slimcppb.NewClusterServiceClient(connection).ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{})
	if err != nil {
		return "", err
	}
	for _, i := range replicas {
		at := slices.IndexFunc(answer.GetReplicas(), func(r *slimcppb.ReplicaStatus) bool { return r.GetName() == replicaNames[i] })
		if at < 0 {
			return "", fmt.Errorf("%s is not a member", replicaNames[i])
		}
		switch member := answer.GetReplicas()[at]; {
		case !member.GetHealthy() || !member.GetReady() || member.GetRole() == slimcppb.ReplicaRole_REPLICA_ROLE_NON_VOTER:
			return "", fmt.Errorf("%s is not ready: %s", member.GetName(), c.lastLogLine(i))
		case member.GetRole() == slimcppb.ReplicaRole_REPLICA_ROLE_LEADER:
			leader = member.GetName()
		}
	}
	if leader == "" {
		return "", errors.New("nobody leads")
	}
	return leader, nil
}
