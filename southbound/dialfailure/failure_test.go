package dialfailure

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestMessageNamesTheStepThatTheSidecarHasFound(t *testing.T) {
	if len(texts) != len(slimcppb.DialFault_name)-1 {
		t.Errorf("%d texts for the faults %v", len(texts), slimcppb.DialFault_name)
	}
	for _, known := range texts {
		for detail, noProxy := range map[string]bool{"a detail": false, "a detail, and " + TunnelWithoutProxy: true} {
			want := Cause{Kind: known.kind, TunnelWithoutProxy: noProxy}
			cause, message := Read((&Failure{Kind: known.kind, Detail: detail}).AppendTo("configuration error"), NoAnswer)
			if cause != want || advice[known.kind] == "" || !strings.HasSuffix(message, detail+"; the node says: configuration error)") {
				t.Errorf("%q: the cause is %+v, and the message %q", known.kind, cause, message)
			}
			stored, older := Of(&fsm.Link{FailedDial: cause.Proto()}), Of(&fsm.Link{StatusMessage: "dialled again: " + message})
			if stored != want || older != want {
				t.Errorf("%q: a record has %+v, and an older record %+v", known.kind, stored, older)
			}
		}
	}
}

func TestWordsOfANewerSidecarAreKept(t *testing.T) {
	cause, message := Read("configuration error"+sidecarSeparator+"something new fails: a detail", NoAnswer)
	if cause.Kind != NoAnswer || !strings.Contains(message, "something new fails: a detail") {
		t.Errorf("the cause is %+v, and the message %q", cause, message)
	}
}

// A proxy's answer or a node's error may quote anything.
func TestTheMessageOfARecordWithACauseIsNotRead(t *testing.T) {
	for _, kind := range []Kind{Unknown, Refused} {
		link := &fsm.Link{FailedDial: Cause{Kind: kind}.Proto(), StatusMessage: Lookup.Message(TunnelWithoutProxy)}
		if got := Of(link); got != (Cause{Kind: kind}) {
			t.Errorf("the cause is %+v, want %q", got, kind)
		}
	}
}
