package dialfailure

import (
	"strings"
	"testing"
)

func TestMessageNamesTheStepThatTheSidecarHasFound(t *testing.T) {
	for _, kind := range kinds {
		message := Explain((&Failure{Kind: kind, Detail: "a detail"}).AddTo("configuration error"), NoAnswer)
		if In(message) != kind || advice[kind] == "" || !strings.HasSuffix(message, "a detail; the node says: configuration error)") {
			t.Errorf("%q: the message is %q", kind, message)
		}
	}
}

func TestWordsOfANewerSidecarAreKept(t *testing.T) {
	message := Explain((&Failure{Kind: "something new fails", Detail: "a detail"}).AddTo("configuration error"), NoAnswer)
	if In(message) != NoAnswer || !strings.Contains(message, "something new fails: a detail") {
		t.Errorf("the message is %q", message)
	}
}
