package slot

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestManySilentNodesAreNotBelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const many = 200
		judge := NewSilenceDetector(hclog.NewNullLogger())
		said := func(say func(string), count int) {
			for i := range count {
				say(fmt.Sprint("m", i))
			}
		}
		judge.recordUnanswered("early")
		if judge.mayDeclareSilent() {
			t.Error("a node is silent in the first second of a leadership")
		}
		<-time.After(electionGrace)
		judge.recordUnanswered("n")
		if !judge.mayDeclareSilent() {
			t.Error("one node that does not answer is not believed")
		}
		said(judge.recordUnanswered, many)
		if judge.mayDeclareSilent() {
			t.Error("all nodes that were asked are taken for silent at once")
		}
		said(judge.recordAnswer, many)
		if !judge.mayDeclareSilent() {
			t.Error("one node is not believed after the others have answered")
		}
		said(judge.recordUnanswered, many/answeringPerSilent-1)
		if !judge.mayDeclareSilent() {
			t.Error("a tenth of those that answer is not believed")
		}
		said(judge.recordUnanswered, many/answeringPerSilent)
		if judge.mayDeclareSilent() {
			t.Error("more than a tenth of those that answer is believed")
		}
		<-time.After(observationTTL + time.Second)
		judge.recordUnanswered("n")
		if !judge.mayDeclareSilent() {
			t.Error("what was said of others long ago counts")
		}
		said(judge.recordUnanswered, many/answeringPerSilent)
		if judge.mayDeclareSilent() {
			t.Error("answers of long ago count")
		}
		said(judge.forget, many)
		if !judge.mayDeclareSilent() {
			t.Error("nodes whose sessions are over count")
		}
	})
}
