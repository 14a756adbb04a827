package dialfailure

import (
	"strings"
	"testing"
)

func TestMessageNamesTheStepThatTheSidecarHasFound(t *testing.T) {
	for _, kind := range kinds {
		message := LinkMessage((&Failure{Kind: kind, Detail: "a detail"}).AppendTo("configuration error"), NoAnswer)
		if KindIn(message) != kind || advice[kind] == "" || !strings.HasSuffix(message, "a detail; the node says: configuration error)") {
			t.Errorf("%q: the message is %q", kind, message)
		}
	}
}

func TestWordsOfANewerSidecarAreKept(t *testing.T) {
	message := LinkMessage((&Failure{Kind: "something new fails", Detail: "a detail"}).AppendTo("configuration error"), NoAnswer)
	if KindIn(message) != NoAnswer || !strings.Contains(message, "something new fails: a detail") {
		t.Errorf("the message is %q", message)
	}
}
