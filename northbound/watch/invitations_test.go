package watch_test

import (
	"crypto/sha256"
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func TestEventsOfInvitationsNameTheirGroup(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{
			Config: &slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret},
		}}})
		history := follow(t, w)
		expect := func(action, group string, command *slimcppb.Command) {
			t.Helper()
			command.Caller = &slimcppb.Caller{Action: action}
			w.Apply(command)
			<-time.After(time.Second)
			event := history.Recent()[0]
			if want := action + "; group " + group; event.GetDetail() != want || !slices.Equal(event.GetGroups(), []string{group}) {
				t.Errorf("the event is %v, want %q", event, want)
			}
		}
		for _, group := range []string{"berlin", "rome"} {
			hash := sha256.Sum256([]byte(group))
			expect("invite group", group, &slimcppb.Command{Payload: &slimcppb.Command_Invite{
				Invite: &slimcppb.Invite{Group: group, CodeHash: hash[:], LifeNanos: int64(time.Hour)},
			}})
		}
		first := w.View().Invitations(w.View().Clock())[0]
		expect("revoke invitation", "berlin", &slimcppb.Command{Payload: &slimcppb.Command_Revoke{Revoke: &slimcppb.Revoke{Id: first.GetId()}}})
	})
}
