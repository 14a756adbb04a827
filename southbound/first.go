package southbound

import (
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// First is the first message behind a registration's answer, written by this
// replica from its own copy of the state (protocol C3).
type First struct {
	MessageID string
	// Index of the view from which all of it was built.
	Index uint64
	// Links as they were pushed, source revisions included, in the order of the
	// command.
	Links []*fsm.Link
	// Command is nil if there was nothing to push: the message then asks for the
	// node's connections (protocol N7). It is sent in parts, and MessageID is the first one's.
	Command *controllerpb.ConfigurationCommand
	// Continued: the stream was registered before under another name and has
	// answered its first message then, so that there is none to take over.
	Continued bool
	// Burst: the node may have dropped some of what it had to say, and no leader is
	// known to have made up for it (see Hooks).
	Burst bool

	// OnAnswer has done called once, from another goroutine, with the node's answer
	// or an error as in Service.Call; also if it came already. late and silent are as
	// in Call.
	OnAnswer func(done func(Answer), late, silent func())
}

// FirstCommand returns the first message of a session. It returns false if there
// is none: before the stream is ready for calls (see Hooks), and for a stream that
// can be called and has answered its first message before (see First.Continued).
func (s *Service) FirstCommand(session fsm.SessionName) (First, bool) {
	if described, ok := s.Session(session); ok {
		return described.FirstCommand()
	}
	return First{}, false
}

// maxFirstParts leaves half of a stream's outbox to other messages.
const maxFirstParts = outboxMessages / 2

// firstMessages cuts a first command into one for each link, with the routes over that link.
// A node makes all dials of a command before it sets any of its routes, so in one command the
// first link would carry nothing until the last one stands.
func firstMessages(command *controllerpb.ConfigurationCommand) []*controllerpb.ControlMessage {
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

// requestFirst sends the parts of a first command, one right behind the other. The future
// gets their answers as one. A node answers in order, so the last part tells of its silence.
func (st *stream) requestFirst(messages []*controllerpb.ControlMessage, answer *future) error {
	answer.parts = len(messages)
	for i, message := range messages {
		part := request{timeout: DefaultCallTimeout, done: answer.completePart, brief: brief.NewReader(nil, nil)}
		if i == len(messages)-1 {
			part.late, part.silent = answer.answeredLate, answer.silent
		}
		if err := st.request(message, part); err != nil {
			return err
		}
	}
	return nil
}

// future is an answer that several may wait for.
type future struct {
	mu       sync.Mutex
	parts    int     // that are not answered yet
	gathered *Answer // of the others
	answer   *Answer
	late     bool
	waiting  []func(Answer)
	lateness []func()
	silence  []func()
}

func (f *future) then(done func(Answer), late, silent func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.answer == nil {
		f.waiting = append(f.waiting, done)
		if silent != nil {
			f.silence = append(f.silence, silent)
		}
	} else {
		go done(*f.answer)
	}
	switch {
	case late == nil:
	case f.late:
		go late()
	default:
		f.lateness = append(f.lateness, late)
	}
}

func (f *future) completePart(answer Answer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if answer.Ack != nil {
		answer.Ack.RoutesStatus = nil // the lists tell; this is kept for every later leader
	}
	switch {
	case f.gathered == nil || answer.Err != nil:
		f.gathered = &answer
	case f.gathered.Ack != nil:
		f.gathered.Ack.ConnectionsStatus = append(f.gathered.Ack.ConnectionsStatus, answer.Ack.GetConnectionsStatus()...)
	}
	if f.parts--; f.parts > 0 {
		return
	}
	f.answer = f.gathered
	for _, done := range f.waiting {
		go done(*f.answer)
	}
	f.waiting, f.silence = nil, nil
}

func (f *future) silent() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, silent := range f.silence {
		go silent()
	}
}

func (f *future) answeredLate() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.late = true
	for _, late := range f.lateness {
		go late()
	}
	f.lateness = nil
}

// answered reports whether the call has ended, by an answer or otherwise.
func (f *future) answered() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.answer != nil
}
