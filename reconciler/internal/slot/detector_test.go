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
		judge := NewJudge(hclog.NewNullLogger())
		said := func(say func(string), count int) {
			for i := range count {
				say(fmt.Sprint("m", i))
			}
		}
		judge.note("early")
		if judge.believed() {
			t.Error("a node is silent in the first second of a leadership")
		}
		<-time.After(silenceHold)
		judge.note("n")
		if !judge.believed() {
			t.Error("one node that does not answer is not believed")
		}
		said(judge.note, many)
		if judge.believed() {
			t.Error("all nodes that were asked are taken for silent at once")
		}
		said(judge.answers, many)
		if !judge.believed() {
			t.Error("one node is not believed after the others have answered")
		}
		said(judge.note, many/silentShare-1)
		if !judge.believed() {
			t.Error("a tenth of those that answer is not believed")
		}
		said(judge.note, many/silentShare)
		if judge.believed() {
			t.Error("more than a tenth of those that answer is believed")
		}
		<-time.After(silenceFresh + time.Second)
		judge.note("n")
		if !judge.believed() {
			t.Error("what was said of others long ago counts")
		}
		said(judge.note, many/silentShare)
		if judge.believed() {
			t.Error("answers of long ago count")
		}
		said(judge.forget, many)
		if !judge.believed() {
			t.Error("nodes whose sessions are over count")
		}
	})
}
