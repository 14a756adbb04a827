package relay

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/internal/network/parts"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A replica whose long message waits for this one's memory is not silent: its nodes'
// sessions would end.
func TestReplicaIsHeardWhileItsMessageWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := budget.NewAnswersMemory(0)
		release, err := memory.Acquire(t.Context(), memory.Limit())
		if err != nil {
			t.Fatal(err)
		}
		a := &attachment{startedAt: time.Now(), ctx: t.Context()}
		assembly := parts.NewAssembly(memory, parts.MaxBytes, func() {})
		defer assembly.Close()
		done := make(chan error, 1)
		go func() {
			_, err := a.assemble(assembly, &slimcppb.Part{Size: 2, Data: []byte{1}}, &slimcppb.RelayEvent{})
			done <- err
		}()
		<-time.After(time.Minute)
		if silent := a.silentFor(); silent > 0 {
			t.Errorf("it was silent for %v", silent)
		}
		release()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if silent := a.silentFor(); silent != time.Second {
			t.Errorf("it has been silent for %v since", silent)
		}
	})
}
