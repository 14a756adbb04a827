package reconciler_test

import (
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/suite"
	"github.com/slim-cp/slim-cp/test/world"
)

func TestCommandsOfAFailoverUseTheMemoryThatNamesLeaveFree(t *testing.T) {
	suite.Long(t)
	const names, least = 300, 100
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.announceMany("y/n", names)
		_, announced := f.View().NameLimit()
		for _, c := range []struct {
			what                string
			mebibytes, capacity int
			atLeast, atMost     int
		}{
			{"most of the memory is free", 512, 5000, names, announced},
			{"the names fill the memory", 512, announced, least, least},
			{"there are more names than fit", 512, announced / 2, least, least},
			{"the free memory is too little for a full command to each node", 41, 5000, least + 1, names - 1},
			{"the program and the nodes take all memory", 40, 5000, least, least},
		} {
			limit := &slimcppb.NameLimit{Capacity: uint64(c.capacity), Allowed: uint64(announced), MemoryBytes: int64(c.mebibytes) << 20}
			f.Apply(&slimcppb.Command{Term: f.View().LeaderTerm(), Payload: &slimcppb.Command_NameLimit{NameLimit: limit}})
			f.Taps.Record()
			failed := f.a
			if f.carrier() == "b" {
				failed = f.b
			}
			failed.Kill()
			pass(8 * time.Second)
			largest := 0
			for _, command := range f.Taps.Commands("x/n") {
				largest = max(largest, len(command.GetRoutesToSet()))
			}
			if largest < c.atLeast || largest > c.atMost {
				t.Errorf("%s: the largest command sets %d routes, want %d to %d", c.what, largest, c.atLeast, c.atMost)
			}
			f.Start(failed)
			pass(20 * time.Second)
			f.Settle()
		}
	})
}
