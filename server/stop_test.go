package server

import (
	"context"
	"os"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/hung"
)

// A goroutine that never returns from a file keeps the replica neither from draining nor from ending.
func TestStopDoesNotWaitForAHungFile(t *testing.T) {
	for name, end := range map[string]func(*Server, context.Context) error{"Stop": (*Server).Stop, "Kill": (*Server).Kill} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reading, release := make(chan struct{}, 1), make(chan struct{})
			defer close(release)
			hangups := make(chan os.Signal, 1)
			options := lone(t, "")
			options.Hangups, options.Reload = hangups, func() (*config.Config, error) {
				select {
				case reading <- struct{}{}:
				default:
				}
				<-release
				return options.Config, nil
			}
			s := New(options)
			if err := s.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			until(t, "nodes are let in", s.Serving)
			hangups <- syscall.SIGHUP
			<-reading
			ctx, cancel := context.WithTimeout(t.Context(), stopTimeout)
			defer cancel()
			ended := make(chan error, 1)
			go func() { ended <- end(s, ctx) }()
			select {
			case err := <-ended:
				if err != nil || s.drain.begun.Load() != (name == "Stop") {
					t.Errorf("it ended with %v, and has drained: %v", err, s.drain.begun.Load())
				}
			case <-ctx.Done():
				t.Errorf("it still runs after %v", stopTimeout)
			}
		})
	}
}

func TestStopLeavesSocketsInADirectoryThatHangs(t *testing.T) {
	options := lone(t, "")
	s := serving(t, options)
	paths := []string{options.Config.Northbound[0].Endpoint.Address, options.Config.Southbound[0].Endpoint.Address}
	for _, path := range paths {
		hung.Call(t, path)
	}
	if err := s.Stop(t.Context()); err != nil {
		t.Error(err)
	}
	for _, path := range paths {
		if _, err := os.Lstat(path); err != nil {
			t.Errorf("the stop has touched the directory: %v", err)
		}
	}
}
