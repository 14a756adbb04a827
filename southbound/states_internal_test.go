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
		if got := (streamState{phase: phase}).goesOn(); got != want {
			t.Errorf("an open stream in phase %d goes on: %t, want %t", phase, got, want)
		}
		if (streamState{phase: phase, closed: true}).goesOn() {
			t.Errorf("a closed stream in phase %d goes on", phase)
		}
	}
}

func TestTransitionsOfAdmission(t *testing.T) {
	type row struct {
		everCommitted            bool
		afterAnswer, afterRename admission
	}
	for from, want := range map[admission]row{
		sessionUndecided:   {false, sessionProvisional, sessionUndecided},
		sessionProvisional: {false, sessionProvisional, sessionProvisional},
		sessionRegistered:  {true, sessionRegistered, sessionReplaced},
		sessionReplaced:    {true, sessionReplaced, sessionReplaced},
	} {
		got := row{from.everCommitted(), from, from}
		got.afterAnswer.answer()
		got.afterRename.rename()
		if got != want {
			t.Errorf("admission %d: got %+v, want %+v", from, got, want)
		}
	}
}
