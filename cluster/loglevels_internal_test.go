package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// What somebody asked for is no error in the log.
func TestARemovalIsNoError(t *testing.T) {
	for _, c := range []struct {
		err   error
		level string
	}{
		{fmt.Errorf("%w of the cluster", ErrRemoved), "[INFO]"},
		{fmt.Errorf("%w: the disk is gone", ErrStoreFailed), "[ERROR]"},
	} {
		var log bytes.Buffer
		r := newLifetime(hclog.New(&hclog.LoggerOptions{Output: &log}), nil)
		r.fail(c.err)
		r.fail(errors.New("another reason"))
		if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, c.level) || !errors.Is(r.failure(), c.err) {
			t.Errorf("%v: the log is %q", c.err, text)
		}
	}
}

// A replica that has lost its quorum goes on trying for hours. That is a few lines a
// minute, and no error.
func TestLibrariesAreTerse(t *testing.T) {
	var log bytes.Buffer
	logger := libraryLogger(hclog.New(&hclog.LoggerOptions{Output: &log}))
	for i := range 100 {
		for _, peer := range []string{"b", "c"} {
			logger.Error("failed to heartbeat to", "peer", peer, "error", i)
			logger.Error("failed to make requestVote RPC", "target", peer, "error", i)
		}
		logger.Warn("Election timeout reached, restarting election")
		logger.Info("entering candidate state", "term", i)
		logger.Info("pre-vote campaign failed, waiting for election timeout", "term", i)
	}
	if text := log.String(); strings.Count(text, "\n") > 4 || strings.Contains(text, "[ERROR]") || !strings.Contains(text, "requestVote") {
		t.Errorf("the log is:\n%s", text)
	}
}
