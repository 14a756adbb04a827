package server

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/network/admin"
)

// readinessCheck is one condition for a replica to serve. The checks control the southbound listeners,
// the gRPC health status and /readyz.
type readinessCheck struct {
	name string
	// pausesListeners is true if nodes must not be accepted while the check fails (protocol A2, T2,
	// X4). The other checks only make the replica unhealthy, and its nodes stay: it may be alone, or
	// have a leader that is no healthier.
	pausesListeners bool
	// problem returns why the check fails, or "" if it passes. It must not block.
	problem func(s *Server) string
}

var readinessChecks = []readinessCheck{
	{"shutdown", true, func(s *Server) string {
		return problemIf(s.drain.begun.Load() || s.stopping.Load(), reasonShuttingDown)
	}},
	{"member", true, func(s *Server) string {
		return problemIf(!s.isMember(), "this replica is not a member of a cluster")
	}},
	{"leader", true, func(s *Server) string {
		known, since := s.replica.LeaderKnown()
		problem := "no leader is known"
		if s.replica.Ready() { // Raft has a leader here.
			problem += " that this replica can call"
		}
		return problemIf(!known && time.Since(since) > cmp.Or(s.options.Overrides.LeaderTimeout, leaderTimeout), problem)
	}},
	{"fence", true, func(s *Server) string { return s.replica.Fenced() }},
	{"corrupt", true, func(s *Server) string {
		if s.replica.Fenced() != "" { // the check "fence" already reports that
			return ""
		}
		return s.corruptionReason()
	}},
	{"connections", true, func(s *Server) string {
		if s.nodeConns.Full() {
			return fmt.Sprintf("nodes and others use three quarters of the %d connections that the limits of this process leave for them", s.budgetPlan.Nodes)
		}
		return problemIf(s.nodeService.Full(), "this replica has reached limits.sessions_per_replica")
	}},
	{"certificates", true, func(s *Server) string {
		return problemIf(s.grpcServers.southLacksCertificates(), "no southbound listener has a valid certificate")
	}},
	{"registration-auth", true, func(s *Server) string {
		if s.configPublisher.OtherAuth() {
			return "the active registration_auth differs from this replica's file: update the file and send SIGHUP"
		}
		return cmp.Or(s.spireProblem(), errorText(s.keyring.Check(s.store.View())))
	}},
	{"progress", false, func(s *Server) string { return s.replica.Problem() }},
	{"store", false, func(s *Server) string { return s.replica.DiskProblem() }},
}

func problemIf(fails bool, problem string) string {
	if fails {
		return problem
	}
	return ""
}

// firstProblem returns the problem of the first failing check, either among the checks that pause the
// southbound listeners or among the others.
func (s *Server) firstProblem(pauses bool) string {
	for _, check := range readinessChecks {
		if check.pausesListeners != pauses {
			continue
		}
		if problem := check.problem(s); problem != "" {
			return problem
		}
	}
	return ""
}

// corruptionReason returns why this replica's state must not be served, or "" if it may be.
func (s *Server) corruptionReason() string {
	if override := s.options.Overrides.Corruption; override != nil {
		if why := override(); why != "" {
			return why
		}
	}
	return s.replica.Corruption()
}

// notReadyReason returns why nodes must not be accepted, or "" if they may be.
func (s *Server) notReadyReason() string { return s.firstProblem(true) }

// healthProblem returns why this replica is unhealthy, or "" if it is healthy.
func (s *Server) healthProblem() string { return s.firstProblem(false) }

// readinessResults returns the results for /readyz: those of readinessChecks, and the progress of the start.
func (s *Server) readinessResults() []admin.Check {
	const starting = "the replica is starting"
	opened, caughtUp, gate := s.componentsCreated.Load(), s.caughtUp.Load(), s.gate.Load()
	list := []admin.Check{{Name: "ping"}}
	add := func(name, problem string) { list = append(list, admin.Check{Name: name, Problem: problem}) }
	for _, check := range readinessChecks {
		if opened {
			add(check.name, check.problem(s))
		} else {
			add(check.name, starting)
		}
	}
	if opened {
		add("caught-up", cmp.Or(s.replica.OldSchemaProblem(), problemIf(!caughtUp, "what the leader has is not applied yet")))
	} else {
		add("caught-up", starting)
	}
	if gate == nil {
		add("southbound", "the southbound listeners are not open yet")
	} else {
		add("southbound", problemIf(!gate.isServing(), "the southbound listeners are paused"))
	}
	return list
}

// readinessWithVote returns the results for /readyz, plus the optional check "vote", which fails until
// this replica is a voter, unless an operator has demoted it. That check is for supervisors that stop
// the next replica as soon as this one is ready: a new member serves nodes some seconds before it
// votes.
func (s *Server) readinessWithVote() []admin.Check {
	vote := admin.Check{Name: "vote", Optional: true, Problem: problemIf(!s.componentsCreated.Load() || s.awaitsPromotion(), "this replica does not vote yet")}
	return append(s.readinessResults(), vote)
}

// awaitsPromotion reports whether this replica still waits to become a voter. It is false for a replica that
// an operator has demoted, which never gets a vote.
func (s *Server) awaitsPromotion() bool {
	id := s.replica.ReplicaID()
	if record, ok := s.store.View().Replica(id); ok && record.Demoted {
		return false
	}
	return !slices.ContainsFunc(s.replica.Members(), func(m cluster.Member) bool { return m.ReplicaID == id && m.Voter })
}

const (
	// stuckGateTimeout is how long the periodic readiness checks may go without finishing before the
	// process counts as stuck: a hundred times gateInterval.
	stuckGateTimeout = 25 * time.Second
	// stuckStepTimeout is the same for one batch of entries or of changes. Neither waits for a disk or
	// for another replica.
	stuckStepTimeout = time.Minute
)

// livenessResults returns the results for /livez, which fail only for problems that a restart repairs.
// Failures of other replicas are not among them.
func (s *Server) livenessResults() []admin.Check {
	list := []admin.Check{{Name: "ping"}, {Name: "replica"}, {Name: "loop", Problem: s.stuckLoop()}}
	if s.componentsCreated.Load() {
		list[1].Problem = errorText(s.replica.Err())
	}
	return list
}

// stuckLoop describes a main loop that makes no progress, or returns "".
func (s *Server) stuckLoop() string {
	switch gate := s.gate.Load(); {
	case s.stopping.Load():
	case gate != nil && gate.sinceLastUpdate() > stuckGateTimeout:
		return fmt.Sprintf("the checks of readiness have not ended for %s", gate.sinceLastUpdate().Round(time.Second))
	case !s.componentsCreated.Load():
	case s.replica.ApplyingFor() > stuckStepTimeout:
		return fmt.Sprintf("a batch of log entries has not been applied within %s", stuckStepTimeout)
	case s.reconciler.DispatchingFor() > stuckStepTimeout:
		return fmt.Sprintf("the reconciler has not taken up a change of the state within %s", stuckStepTimeout)
	}
	return ""
}
