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
	life context.Context // It ends with the process.
}

func (p *process) runs() bool { return p != nil && p.life.Err() == nil }

// kill returns when the process is gone. What a replica has acknowledged is on its disk.
func (p *process) kill() {
	_ = p.Kill() // it may have ended by itself
	<-p.life.Done()
}

// command prepares a run of this program that the user's settings do not reach. It has its own
// process group, so that Ctrl-C goes to the parent alone.
func (c *Cluster) command(ctx context.Context, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, c.program, args...) //nolint:gosec // it is this program, and no shell reads the arguments
	command.Dir = c.folder
	command.Env = append(slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "SLIM_CP_") || strings.HasPrefix(variable, "NOTIFY_SOCKET=")
	}), "SLIM_CP_CONTEXTS_FILE="+os.DevNull)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return command
}

// launch starts a replica, which runs until the cluster's life ends. The replica ends when its
// standard input does, so also with a parent that is killed.
func (c *Cluster) launch(life context.Context, i int) error {
	name := replicaNames[i]
	log, err := os.OpenFile(c.logFile(i), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the child has its own descriptor
	command := c.command(life, "dev", "replica", name+".yaml")
	command.Stdout, command.Stderr = log, log
	if _, err := command.StdinPipe(); err != nil { // Wait closes it
		return err
	}
	if err := command.Start(); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	running, ended := context.WithCancel(context.Background())
	c.processes[i].Store(&process{Process: command.Process, life: running})
	c.running.Go(func() {
		_ = command.Wait() // the state says how it ended
		ended()
		if life.Err() == nil && c.ready.Load() {
			c.options.Ended(name, command.ProcessState.String())
		}
	})
	return nil
}

func (c *Cluster) logFile(i int) string { return filepath.Join(c.folder, replicaNames[i]+".log") }

// lastWords returns the last line that a replica has logged.
func (c *Cluster) lastWords(i int) string {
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
	n, _ := log.ReadAt(end, max(info.Size()-most, 0)) // a short log ends early
	text := strings.TrimSpace(string(end[:n]))
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// alive returns the indexes of the replicas that run.
func (c *Cluster) alive() (indexes []int) {
	for i := range replicaNames {
		if c.processes[i].Load().runs() {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// settle waits until all replicas that run are ready voters under one leader, and returns its
// name: at once an empty one if they are too few. It fails if one of those that must run ends.
func (c *Cluster) settle(ctx context.Context, must ...int) (leader string, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		alive := c.alive()
		for _, i := range must {
			if !slices.Contains(alive, i) {
				return "", fmt.Errorf("%s has ended: %s", replicaNames[i], c.lastWords(i))
			}
		}
		if len(alive) <= len(replicaNames)/2 {
			return "", nil
		}
		if leader, err = c.leaderOf(ctx, alive); err == nil {
			return leader, nil
		}
		if !sleep.For(ctx, pollInterval) {
			return "", fmt.Errorf("gave up after %v: %w", patience, err)
		}
	}
}

// connect prepares a connection to the operators' API of a replica.
func (c *Cluster) connect(replica int) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+c.ports.of(northbound)[replica],
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
}

// leaderOf asks the first of some replicas who leads them.
func (c *Cluster) leaderOf(ctx context.Context, replicas []int) (leader string, err error) {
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
			return "", fmt.Errorf("%s is not ready: %s", member.GetName(), c.lastWords(i))
		case member.GetRole() == slimcppb.ReplicaRole_REPLICA_ROLE_LEADER:
			leader = member.GetName()
		}
	}
	if leader == "" {
		return "", errors.New("nobody leads")
	}
	return leader, nil
}
