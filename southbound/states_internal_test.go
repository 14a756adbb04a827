package southbound

import "testing"

func TestTransitionsOfPhase(t *testing.T) {
	for _, test := range []struct{ from, to, want phase }{
		{phaseEarly, phaseServing, phaseServing},
		{phaseEarly, phaseLeaving, phaseLeaving},
		{phaseEarly, phaseDiscarding, phaseDiscarding},
		{phaseServing, phaseLeaving, phaseLeaving},
		{phaseLeaving, phaseServing, phaseLeaving}, // The first command is answered after an eviction.
	} {
		got := test.from
		if got.advance(test.to); got != test.want {
			t.Errorf("phase %d advances towards %d to %d, want %d", test.from, test.to, got, test.want)
		}
	}
}

func TestWhichStreamsGoOn(t *testing.T) {
	for phase, want := range map[phase]bool{phaseEarly: true, phaseServing: true, phaseLeaving: false, phaseDiscarding: true} {
		if got := (streamState{phase: phase}).wantsSession(); got != want {
			t.Errorf("an open stream in phase %d goes on: %t, want %t", phase, got, want)
		}
		if (streamState{phase: phase, closed: true}).wantsSession() {
			t.Errorf("a closed stream in phase %d goes on", phase)
		}
	}
}

func TestTransitionsOfAdmission(t *testing.T) {
	type row struct {
		everCommitted            bool
		afterAnswer, afterRename admissionState
	}
	for from, want := range map[admissionState]row{
		sessionUndecided:   {false, sessionProvisional, sessionUndecided},
		sessionProvisional: {false, sessionProvisional, sessionProvisional},
		sessionRegistered:  {true, sessionRegistered, sessionReplaced},
		sessionReplaced:    {true, sessionReplaced, sessionReplaced},
	} {
		got := row{from.everCommitted(), from, from}
		got.afterAnswer.onAnswered()
		got.afterRename.onSessionReplaced()
		if got != want {
			t.Errorf("admission %d: got %+v, want %+v", from, got, want)
		}
	}
}

func TestTransitionsOfAStream(t *testing.T) {
	commit := func(st *stream) { (&sessionProposer{stream: st}).setCommitted() }
	lose := func(st *stream) { commit(st); (&sessionProposer{stream: st}).replaceSession() }
	for name, test := range map[string]struct {
		play func(*stream)
		want streamState
	}{
		"quarantine":       {(*stream).answerAndDiscard, streamState{phase: phaseDiscarding}},
		"goodbye":          {func(st *stream) { st.beginDeregister("1") }, streamState{phase: phaseLeaving}},
		"goodbye, twice":   {func(st *stream) { st.beginDeregister("1"); st.beginDeregister("2") }, streamState{phase: phaseLeaving}},
		"eviction":         {func(st *stream) { st.setEnding() }, streamState{phase: phaseLeaving}},
		"end":              {(*stream).failCalls, streamState{closed: true}},
		"commit":           {commit, streamState{admission: sessionRegistered}},
		"lost session":     {lose, streamState{admission: sessionReplaced}},
		"replaced session": {func(st *stream) { lose(st); commit(st) }, streamState{admission: sessionRegistered}},
	} {
		l := begin(t)
		s := New(Options{Proposer: l, Store: l.store})
		st := s.newStream(t.Context())
		st.registration, st.releaseUnregisteredPermits = &registration{}, func() {}
		st.cancel(nil) // The stream has no RPC to send on.
		test.play(st)
		s.Close()
		if got := st.currentState(); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
