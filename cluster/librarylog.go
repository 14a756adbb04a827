package cluster

import (
	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
)

// libraryLevels lowers the log level of messages from Raft that sound worse than they
// are, or repeat another log line.
var libraryLevels = map[string]hclog.Level{
	// These messages mean that a connection ended, which also happens when a replica stops.
	"failed to decode incoming command": hclog.Debug,
	"failed to flush response":          hclog.Debug,
	// This message is normal for a joining replica, whose log is empty.
	"appendEntries rejected, sending older logs": hclog.Info,
	// These messages repeat for as long as no election can be won, and the replica logs the cause itself.
	"heartbeat timeout reached, starting election":           hclog.Info,
	"entering candidate state":                               hclog.Debug,
	"Election timeout reached, restarting election":          hclog.Debug,
	"pre-vote campaign failed, waiting for election timeout": hclog.Debug,
	// These messages are normal for a new replica that waits for init or join.
	"no known peers, aborting election":                                                                              hclog.Debug,
	"not part of stable configuration, aborting election":                                                            hclog.Debug,
	"pre-vote is disabled because it is not supported by the Transport":                                              hclog.Debug,
	"heartbeat timeout reached, not part of a stable configuration or a non-voter, not triggering a leader election": hclog.Debug,
}

// libraryLogger returns a rate-limited logger for Raft. The library retries by itself, and logs
// every attempt. The replica itself logs whatever an operator must act on.
func libraryLogger(logger hclog.Logger) hclog.Logger {
	return logging.Library(logging.LimitTo(logging.Limit(logger, hclog.Info), hclog.Warn, 1), libraryLevels)
}
