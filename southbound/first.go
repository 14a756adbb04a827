package southbound

import (
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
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
	// node's connections (protocol N7).
	Command *controllerpb.ConfigurationCommand
	// Continued: the stream was registered before under another name and has
	// answered its first message then, so that there is none to take over.
	Continued bool
	// Burst: the node may have dropped some of what it had to say since its stream
	// began (see Hooks).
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
	s.mu.Lock()
	defer s.mu.Unlock()
	st, ok := s.sessions[session]
	if !ok {
		return First{}, false
	}
	return st.describe(session).FirstCommand()
}

// buildFirst builds the first message for a node from a view.
func buildFirst(view *fsm.View, nodeID string, answer *future) *First {
	first := &First{Index: view.Index(), OnAnswer: answer.then}
	first.Links, first.Command = push.First(view, nodeID)
	return first
}

// future is an answer that several may wait for.
type future struct {
	mu       sync.Mutex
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

func (f *future) complete(answer Answer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if answer.Ack != nil {
		answer.Ack.RoutesStatus = nil // the lists tell; this is kept for every later leader
	}
	f.answer = &answer
	for _, done := range f.waiting {
		go done(answer)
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
