package southbound

import (
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// First describes the first command that a node gets after registering, which restores the links that
// it dials and their routes. This replica builds it from its own copy of the state (protocol C3).
type First struct {
	MessageID string
	// Index is the log index of the view from which the command was built.
	Index uint64
	// Links are the links in the command, in the command's order, as they were in that view (including
	// their source revisions).
	Links []*fsm.Link
	// Command is nil if the node has no link that it dials without credentials, or if its sidecar has
	// kept its links (protocol H2). The node is then sent a request for its connections instead
	// (protocol N7). A command is sent in parts, and MessageID is the id of the first part.
	Command *controllerpb.ConfigurationCommand
	// Continued is true if the node has already answered its first command, in an earlier session of
	// the same stream. The leader then has no first command to wait for.
	Continued bool
	// Burst is true if the node may have dropped announcements in a burst of messages, and no leader is
	// known to have read its route list since (see Hooks.Burst).
	Burst bool

	// OnAnswer subscribes to the node's answer to the first command. done is called once, from another
	// goroutine, with the answer or an error as in Service.Call, even if the answer has already come.
	// late and silent work like Call.Late and Call.Silent.
	OnAnswer func(done func(Answer), late, silent func())
}

// FirstCommand returns the first command of a session. It returns false before the stream is ready for
// calls (see Hooks), and if the stream has answered its first command in an earlier session (see
// First.Continued).
func (s *Service) FirstCommand(session fsm.SessionName) (First, bool) {
	if described, ok := s.Session(session); ok {
		return described.FirstCommand()
	}
	return First{}, false
}

// maxFirstParts bounds the parts of a first command, and leaves half of a stream's outbox to other messages.
const maxFirstParts = outboxMessages / 2

// splitFirstCommand splits a first command into one message for each link, with the routes over that
// link. A node makes all dials of a command before it sets any of its routes, so with a single command
// the first link would carry nothing until the last one is up.
func splitFirstCommand(command *controllerpb.ConfigurationCommand) []*controllerpb.ControlMessage {
	if command == nil {
		return []*controllerpb.ControlMessage{(&Call{ListConnections: true}).message()}
	}
	var messages []*controllerpb.ControlMessage
	var part *controllerpb.ConfigurationCommand
	parts := map[string]*controllerpb.ConfigurationCommand{} // by link id
	for _, connection := range command.GetConnectionsToCreate() {
		if len(messages) < maxFirstParts {
			part = &controllerpb.ConfigurationCommand{}
			messages = append(messages, (&Call{Command: part}).message())
		}
		part.ConnectionsToCreate = append(part.ConnectionsToCreate, connection)
		parts[connection.GetLinkId()] = part
	}
	for _, route := range command.GetRoutesToSet() {
		part = parts[route.GetLinkId()]
		part.RoutesToSet = append(part.RoutesToSet, route)
	}
	return messages
}

// sendFirstCommand sends the parts of a first command without waiting between them, and merges their
// answers into the future. A node answers in order, so only the last part is watched for silence.
func (st *stream) sendFirstCommand(messages []*controllerpb.ControlMessage, answer *firstAnswerFuture) error {
	answer.partsLeft = len(messages)
	for i, message := range messages {
		part := request{timeout: DefaultCallTimeout, done: answer.completePart, brief: brief.NewReader(nil, nil)}
		if i == len(messages)-1 {
			part.onLate, part.onSilent = answer.notifyLate, answer.notifySilent
		}
		if err := st.sendRequest(message, part); err != nil {
			return err
		}
	}
	return nil
}

// firstAnswerFuture merges the answers to the parts of a first command. Several callers may wait for it.
type firstAnswerFuture struct {
	mu              sync.Mutex
	partsLeft       int     // the parts that are not answered yet
	partialAnswer   *Answer // merged from the parts answered so far
	answer          *Answer
	wasAnsweredLate bool
	onDone          []func(Answer)
	onLate          []func()
	onSilent        []func()
}

func (f *firstAnswerFuture) subscribe(done func(Answer), late, silent func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.answer == nil {
		f.onDone = append(f.onDone, done)
		if silent != nil {
			f.onSilent = append(f.onSilent, silent)
		}
	} else {
		go done(*f.answer)
	}
	switch {
	case late == nil:
	case f.wasAnsweredLate:
		go late()
	default:
		f.onLate = append(f.onLate, late)
	}
}

func (f *firstAnswerFuture) completePart(answer Answer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if answer.Ack != nil {
		answer.Ack.RoutesStatus = nil // Drop the per-route results: the answer is kept for every later leader, and the route list shows them anyway.
	}
	switch {
	case f.partialAnswer == nil || answer.Err != nil:
		f.partialAnswer = &answer
	case f.partialAnswer.Ack != nil:
		f.partialAnswer.Ack.ConnectionsStatus = append(f.partialAnswer.Ack.ConnectionsStatus, answer.Ack.GetConnectionsStatus()...)
	}
	if f.partsLeft--; f.partsLeft > 0 {
		return
	}
	f.answer = f.partialAnswer
	for _, done := range f.onDone {
		go done(*f.answer)
	}
	f.onDone, f.onSilent = nil, nil
}

func (f *firstAnswerFuture) notifySilent() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, silent := range f.onSilent {
		go silent()
	}
}

func (f *firstAnswerFuture) notifyLate() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wasAnsweredLate = true
	for _, late := range f.onLate {
		go late()
	}
	f.onLate = nil
}

// isDone reports whether all parts have ended, with an answer or an error.
func (f *firstAnswerFuture) isDone() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.answer != nil
}
