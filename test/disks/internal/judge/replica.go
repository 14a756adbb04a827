package judge

import (
	"errors"
	"fmt"
	"slices"
)

// Harm is what has happened to a replica's own disk. A loss of power is no harm.
type Harm int

// The kinds of harm.
const (
	// Unharmed replicas must keep running, serve and vote.
	Unharmed Harm = iota
	// Interrupted replicas have had a write fail or hang, have lost their directory for a time, or take part
	// in a restore whose outcome is open. They may stop, and must serve and vote after the next start.
	Interrupted
	// Damaged replicas have damaged or outdated files, or a restore that the cluster has dropped. They may
	// stop or be fenced if they say why, and must then serve and vote again without an operator.
	Damaged
)

// Replica is what an operator sees of a replica that was started.
type Replica struct {
	Harm Harm
	// Output has the lines that it has written since its start.
	Output []string
	// Ended is true if its process has ended by itself, with ExitCode, which is -1 after a signal.
	Ended    bool
	ExitCode int
	// Serves is true if it answers a linearizable read, and Votes if it is a voter of the cluster.
	Serves, Votes bool
	// Fence is the reason for which its status shows it as fenced or distrusted, or "".
	Fence string
}

// finalExitCodes are those of RestartPreventExitStatus in the replica's unit.
var finalExitCodes = []int{10, 12}

// Verdict is what has become of a replica.
type Verdict string

// The verdicts. Pending is the only one that breaks the rule if it lasts.
const (
	Pending      Verdict = "does not serve and vote"
	Serves       Verdict = "serves"
	NeedsRestart Verdict = "stops until it is started again"
)

// Verdict returns what has become of the replica, or how it has broken the rule.
func (r Replica) Verdict() (Verdict, error) {
	switch {
	case r.Ended:
		return r.verdictOnStop()
	case r.Fence != "" && r.Harm != Damaged:
		return "", fmt.Errorf("it is fenced, although its files are sound: %s", r.Fence)
	case r.Fence != "" && r.Serves:
		return "", errors.New("it is fenced, and still answers linearizable reads")
	case r.Serves && r.Votes:
		return Serves, nil
	}
	return Pending, nil
}

func (r Replica) verdictOnStop() (Verdict, error) {
	if r.Harm == Unharmed {
		return "", fmt.Errorf("it has stopped with exit code %d, although its files are sound: %s", r.ExitCode, LastWords(r.Output))
	}
	if err := CheckStop(r.ExitCode, r.Output); err != nil {
		return "", err
	}
	if slices.Contains(finalExitCodes, r.ExitCode) {
		return "", fmt.Errorf("it has stopped with exit code %d, after which its unit does not start it: %s", r.ExitCode, LastWords(r.Output))
	}
	return NeedsRestart, nil
}
