package cluster_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
)

func TestALoneReplicaRaisesAnOldSchemaNoFurtherThanThePreviousRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica := start(t, cluster.Options{}.WithSchema(1))
		if replica.OldSchemaProblem() == "" {
			t.Error("schema 1 is served")
		}
		replica.RaiseOldSchema(t.Context())
		if active := replica.View().ActiveSchema(); active != fsm.OldestServedSchema || replica.OldSchemaProblem() != "" {
			t.Errorf("the schema is %d: %s", active, replica.OldSchemaProblem())
		}
	})
}

func TestAnOldSchemaStaysUntilALostMemberOfAnOldVersionIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.knownSchema = fsm.OldestServedSchema - 1
		e.form("a", "b", "c")
		synctest.Sleep(time.Second) // All have recorded their version.
		lost := e.replicas["c"].ReplicaID()
		for _, name := range []string{"a", "b", "c"} {
			e.kill(name)
		}
		e.knownSchema = 0
		e.start("a")
		e.start("b")
		leader, follower := e.replicas[e.leader()], e.replicas[e.followers()[0]]
		synctest.Sleep(time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		before := follower.View().Index()
		follower.RaiseOldSchema(ctx)
		if problem := follower.OldSchemaProblem(); !strings.HasSuffix(problem, "upgrade or remove "+lost) {
			t.Fatalf("under schema %d the problem is %q", follower.View().ActiveSchema(), problem)
		}
		if grown := follower.View().Index() - before; grown > 10 {
			t.Errorf("the wait has added %d entries to the log", grown)
		}

		if err := leader.Remove(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		follower.RaiseOldSchema(t.Context())
		if active := follower.View().ActiveSchema(); active != fsm.OldestServedSchema {
			t.Errorf("the schema is %d", active)
		}
	})
}
