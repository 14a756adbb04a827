package server

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/admin"
	"github.com/slim-cp/slim-cp/cluster"
)

// check is one condition under which a replica serves. The checks are what pauses the
// southbound listeners, what gRPC health says, and what /readyz shows.
type check struct {
	name string
	// pauses: while it fails nodes must not be let in (protocol A2, T2, X4). The others
	// say that the replica is not healthy. Nodes stay with it: it may be alone, or have
	// a leader that is no better.
	pauses bool
	// problem says why it fails, "" if it does not. It must not block.
	problem func(s *Server) string
}

var checks = []check{
	{"shutdown", true, func(s *Server) string {
		return problemIf(s.drain.begun.Load() || s.stopping.Load(), shuttingDown)
	}},
	{"member", true, func(s *Server) string {
		return problemIf(!s.isMember(), "this replica is not a member of a cluster")
	}},
	{"leader", true, func(s *Server) string {
		known, since := s.replica.LeaderKnown()
		return problemIf(!known && time.Since(since) > cmp.Or(s.options.Overrides.LeaderTimeout, leaderTimeout), "no leader is known")
	}},
	{"fence", true, func(s *Server) string { return s.replica.Fenced() }},
	{"corrupt", true, func(s *Server) string {
		if s.replica.Fenced() != "" { // which says more
			return ""
		}
		return s.corruption()
	}},
	{"connections", true, func(s *Server) string {
		if s.nodeConns.Full() {
			return fmt.Sprintf("nodes and others use three quarters of the %d connections that the limits of this process leave for them", s.plan.Nodes)
		}
		return problemIf(s.nodes.Full(), "this replica has reached limits.sessions_per_replica")
	}},
	{"certificates", true, func(s *Server) string {
		return problemIf(s.grpcServers.uncertified(), "no southbound listener has a valid certificate")
	}},
	{"registration-auth", true, func(s *Server) string {
		if s.publisher.OtherAuth() {
			return "the active registration_auth differs from this replica's file: update the file and send SIGHUP"
		}
		return cmp.Or(s.withoutSPIRE(), text(s.keyring.Check(s.store.View())))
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

// firstProblem returns that of the first check that fails, of those that pause the
// southbound listeners or of the others.
func (s *Server) firstProblem(pauses bool) string {
	for _, check := range checks {
		if check.pauses != pauses {
			continue
		}
		if problem := check.problem(s); problem != "" {
			return problem
		}
	}
	return ""
}

// corruption says why this replica's state must not be served, "" if it may.
func (s *Server) corruption() string {
	if override := s.options.Overrides.Corruption; override != nil {
		if why := override(); why != "" {
			return why
		}
	}
	return s.replica.Corruption()
}

// notReadyReason says why nodes must not be let in, "" if they may.
func (s *Server) notReadyReason() string { return s.firstProblem(true) }

// problem says why this replica is not healthy, "" if it is.
func (s *Server) problem() string { return s.firstProblem(false) }

// readiness are the checks of /readyz: those of above, and how far the start is.
func (s *Server) readiness() []admin.Check {
	const starting = "the replica is starting"
	opened, caughtUp, gate := s.opened.Load(), s.caughtUp.Load(), s.gate.Load()
	list := []admin.Check{{Name: "ping"}}
	add := func(name, problem string) { list = append(list, admin.Check{Name: name, Problem: problem}) }
	for _, check := range checks {
		if opened {
			add(check.name, check.problem(s))
		} else {
			add(check.name, starting)
		}
	}
	add("caught-up", cmp.Or(problemIf(!opened, starting), problemIf(!caughtUp, "what the leader has is not applied yet")))
	if gate == nil {
		add("southbound", "the southbound listeners are not open yet")
	} else {
		add("southbound", problemIf(!gate.serves(), "the southbound listeners are paused"))
	}
	return list
}

// probedReadiness adds the check "vote", for supervisors that stop the next replica as soon as this
// one is ready. A newcomer serves nodes some seconds before it votes.
func (s *Server) probedReadiness() []admin.Check {
	vote := admin.Check{Name: "vote", Optional: true, Problem: problemIf(!s.opened.Load() || s.awaitsVote(), "this replica does not vote yet")}
	return append(s.readiness(), vote)
}

// awaitsVote is false for a replica that an operator has demoted, since it never gets a vote.
func (s *Server) awaitsVote() bool {
	id := s.replica.ReplicaID()
	if record, ok := s.store.View().Replica(id); ok && record.Demoted {
		return false
	}
	return !slices.ContainsFunc(s.replica.Members(), func(m cluster.Member) bool { return m.ReplicaID == id && m.Voter })
}

// loopLimit is how long ago the checks may have been made last until the process counts
// as stuck: a hundred times gateInterval.
const loopLimit = 25 * time.Second

// liveness are the checks of /livez: what only a restart mends. Others' failures are
// not among them.
func (s *Server) liveness() []admin.Check {
	list := []admin.Check{{Name: "ping"}, {Name: "replica"}, {Name: "loop"}}
	if s.opened.Load() {
		if err := s.replica.Err(); err != nil {
			list[1].Problem = err.Error()
		}
	}
	if gate := s.gate.Load(); gate != nil && !s.stopping.Load() {
		if since := gate.sinceCheck(); since > loopLimit {
			list[2].Problem = fmt.Sprintf("the checks of readiness have not ended for %s", since.Round(time.Second))
		}
	}
	return list
}
