//go:build interop

package interop_test

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Steps are text, so that a random sequence that fails can become a row of the table.
//
// The nodes a1, a2 and a3 are siblings; b and c have none. Capitals are links. The name x1 is instance 1
// of the service x, x0 has no instance id, and x1p has the text of a pin. x1>L is a route over the link
// L, and x1-20 stands for x1 to x20.
//
//	link a1 L b           a delta has a1 dial b
//	probe a1 L b          the same with a request timeout of 1 ns; b may be "nowhere"
//	unlink a1 L           a delta deletes the link
//	set a1 x1>L x2>L      a delta sets routes
//	del a1 x1>L           a delta deletes routes
//	swap a1 x1p>L x1>L    one delta sets the first route, and deletes the second
//	full a1 L M:c x1>L    a full state keeps L, dials M, and has one route
//	up a1 x1              an application subscribes
//	down a1 x1            the oldest application of that name unsubscribes
//	gone a1 x1            its connection ends instead
//	break L               the link's network connection ends
//	reconnect a1          the control plane ends the stream
//	reset a1              the same, and a fact says whether the node waits before it returns
//	refuse a1             the same, but the next registration is refused
//	stop a2, start a2     a node runs from the beginning, unless its first such step is a start

const (
	pinSuffix = " (pinned by slim-cp)"
	// noticeableWait is below the default backoff of 2 s, and far above what a busy machine adds to a reconnect.
	noticeableWait = 1900 * time.Millisecond
	// retryWithin is how long a refused node has to register again.
	retryWithin = 6 * time.Second
)

var (
	nodeInStep  = regexp.MustCompile(`\b(a[1-3]|b|c)\b`)
	nameInStep  = regexp.MustCompile(`^([w-z])(\d+)(p?)$`)
	rangeInStep = regexp.MustCompile(`^([w-z])(\d+)-(\d+)(.*)$`)
)

func groupOf(id string) string { return id[:1] }

// nodesOf returns the nodes that steps need, and a sibling for a1.
func nodesOf(steps []string) []string {
	ids := nodeInStep.FindAllString(strings.Join(steps, " "), -1)
	if slices.Contains(ids, "a1") {
		ids = append(ids, "a2")
	}
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// withStarts puts the starts of the nodes ahead of the steps. Of two siblings the one that accepts
// starts first, so that the order of their connections is fixed.
func withStarts(steps []string) []string {
	var starts []string
	for _, id := range slices.Backward(nodesOf(steps)) {
		first := slices.IndexFunc(steps, func(step string) bool { return step == "start "+id || step == "stop "+id })
		if first < 0 || steps[first] == "stop "+id {
			starts = append(starts, "start "+id)
		}
	}
	return append(starts, steps...)
}

// wordsOf splits a step, and writes its ranges out.
func wordsOf(step string) (words []string) {
	for word := range strings.FieldsSeq(step) {
		parts := rangeInStep.FindStringSubmatch(word)
		if parts == nil {
			words = append(words, word)
			continue
		}
		first, _ := strconv.Atoi(parts[2]) // The pattern has only digits there.
		last, _ := strconv.Atoi(parts[3])
		for instance := first; instance <= last; instance++ {
			words = append(words, fmt.Sprintf("%s%d%s", parts[1], instance, parts[4]))
		}
	}
	return words
}

// side is a set of nodes, all real or all simulated, that takes steps.
type side struct {
	t        *testing.T
	machines machines
	specs    map[string]nodeSpec
	planes   map[string]*scriptedPlane
	running  map[string]bool
	acks     []string       // the facts of the last step's acknowledgement, or of its outcome
	seen     map[string]int // how many notices of each node the last look has seen
}

func newSide(t *testing.T, m machines, ids []string) *side {
	s := &side{
		t: t, machines: m,
		specs: map[string]nodeSpec{}, planes: map[string]*scriptedPlane{}, running: map[string]bool{}, seen: map[string]int{},
	}
	for _, id := range ids {
		s.planes[id] = startScriptedPlane(t)
		s.specs[id] = nodeSpec{group: groupOf(id), id: id, port: process.FreePort(t), controlPlane: s.planes[id].endpoint}
	}
	return s
}

func (s *side) take(step string) {
	s.t.Helper()
	for id, count := range s.seen {
		s.planes[id].forget(count)
	}
	clear(s.seen)
	s.acks = nil
	words := wordsOf(step)
	verb, subject, rest := words[0], words[1], words[2:]
	switch verb {
	case "start":
		s.start(subject)
	case "stop":
		s.machines.stop(subject)
		delete(s.running, subject)
	case "reconnect":
		s.planes[subject].current.end()
		s.planes[subject].awaitRegistration()
	case "reset":
		s.acks = []string{subject + " returns " + s.reset(subject)}
	case "refuse":
		s.acks = []string{subject + " " + s.refuse(subject)}
	case "break":
		s.machines.cut(subject)
	case "up":
		for _, word := range rest {
			s.machines.attach(subject, s.name(word))
		}
	case "down", "gone":
		for _, word := range rest {
			s.machines.detach(subject, s.name(word), verb == "down")
		}
	default:
		command := s.command(verb, rest)
		answer := s.planes[subject].ask(&controlMessage{Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command}})
		s.acks = ackFacts(subject, answer[len(answer)-1].GetConfigCommandAck())
	}
}

// reset ends a node's stream, and says when the node registers again.
func (s *side) reset(id string) string {
	began := time.Now()
	s.planes[id].current.end()
	s.planes[id].awaitRegistration()
	return describeWait(began)
}

// refuse ends a node's stream, refuses its next registration, and says what the node does then.
func (s *side) refuse(id string) string {
	plane := s.planes[id]
	plane.refusesNext.Store(true)
	s.reset(id)
	began := time.Now()
	if !plane.registersWithin(retryWithin) {
		delete(s.running, id) // It answers no request.
		return "gives up"
	}
	return "tries again " + describeWait(began)
}

func describeWait(began time.Time) string {
	if time.Since(began) < noticeableWait {
		return "at once"
	}
	return "after a wait"
}

func (s *side) start(id string) {
	spec := s.specs[id]
	for _, other := range slices.Sorted(maps.Keys(s.specs)) {
		if other != id && groupOf(other) == spec.group {
			spec.peers = append(spec.peers, s.specs[other])
		}
	}
	s.planes[id].forget(len(s.planes[id].heard())) // That is what an earlier process said as it stopped.
	s.machines.start(spec)
	s.planes[id].awaitRegistration()
	s.running[id] = true
}

func (s *side) command(verb string, words []string) *nodeCommand {
	switch verb {
	case "link":
		return dialCommand(words[0], s.machines.lineTo(s.specs[words[1]], words[0]), "")
	case "probe":
		endpoint := process.Loopback(process.FreePort(s.t))
		if words[1] != "nowhere" {
			endpoint = s.machines.farLineTo(s.specs[words[1]])
		}
		return dialCommand(words[0], endpoint, `"request_timeout": "1ns",`)
	case "unlink":
		return &nodeCommand{ConnectionsToDelete: words}
	case "set":
		return &nodeCommand{RoutesToSet: s.routes(words...)}
	case "del":
		return &nodeCommand{RoutesToDelete: s.routes(words...)}
	case "swap":
		return &nodeCommand{RoutesToSet: s.routes(words[0]), RoutesToDelete: s.routes(words[1])}
	case "full":
		return s.fullState(words)
	}
	s.t.Fatalf("no step is called %q", verb)
	return nil
}

func dialCommand(linkID, endpoint, settings string) *nodeCommand {
	config := fmt.Sprintf(`{"endpoint": "http://%s", "link_id": %q, "connection_type": "remote", "tls": {"insecure": true}, %s
		"connect_timeout": "5s", "backoff": {"type": "fixed_interval", "interval": "10ms", "max_attempts": 0}}`,
		endpoint, linkID, settings)
	return &nodeCommand{ConnectionsToCreate: []*controllerpb.Connection{{LinkId: linkID, ConfigData: config}}}
}

func (s *side) fullState(words []string) *nodeCommand {
	command := &nodeCommand{Reconcile: true}
	for _, word := range words {
		if strings.Contains(word, ">") {
			command.RoutesToSet = append(command.RoutesToSet, s.routes(word)...)
			continue
		}
		linkID, to, dials := strings.Cut(word, ":")
		link := &controllerpb.Connection{LinkId: linkID, ConfigData: "{}"}
		if dials {
			endpoint := s.machines.lineTo(s.specs[to], linkID)
			link.ConfigData = fmt.Sprintf(`{"endpoint": "http://%s", "tls_required": false, "auth_method": "none"}`, endpoint)
		}
		command.ConnectionsToCreate = append(command.ConnectionsToCreate, link)
	}
	return command
}

func (s *side) routes(words ...string) (routes []*controllerpb.Route) {
	for _, word := range words {
		name, linkID, _ := strings.Cut(word, ">")
		routes = append(routes, &controllerpb.Route{Name: s.name(name), LinkId: &linkID})
	}
	return routes
}

func (s *side) name(word string) *dataplanepb.Name {
	parts := nameInStep.FindStringSubmatch(word)
	if parts == nil {
		s.t.Fatalf("%q is no name", word)
	}
	name := simulator.NewName("org", "ns", parts[1], math.MaxUint64, math.MaxUint64)
	if instance, _ := strconv.ParseUint(parts[2], 10, 64); instance > 0 { // The pattern has only digits there.
		name.Name.NameId = &dataplanepb.NameId{Id_1: instance}
	}
	if parts[3] != "" {
		name.StrName.StrComponent_2 += pinSuffix
	}
	return name
}
