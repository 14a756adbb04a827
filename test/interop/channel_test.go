//go:build interop

package interop_test

import (
	"fmt"
	"slices"
	"testing"
)

func TestChannelWithMLSBetweenSites(t *testing.T) {
	onSites(t, func(t *testing.T, s *sites) {
		const script = "slim_channel.py"
		moderator, near := s.run(t, script, s.a, alice), s.run(t, script, s.a, bob)
		far, late := s.run(t, script, s.b, carol), s.run(t, script, s.c, dave)

		r := openRoom(t, moderator)
		r.invite(t, near)
		r.invite(t, far)
		r.talk(t)
		r.invite(t, late)
		r.talk(t)
		// Once a member has left the moderator's node, that node can delete only the pinned routes of the
		// channel. The next removal has it delete one.
		r.remove(t, near)
		r.talk(t)
		r.remove(t, far)
		r.talk(t)
		r.invite(t, far)
		r.talk(t)
		r.end(t)
		for _, n := range []*node{s.a, s.b, s.c} {
			s.WaitUnlisted(t, n.fullID(), "org/ns/room")
		}

		for member, want := range r.due {
			if got := member.texts("message"); !slices.Equal(got, want) {
				t.Errorf("%s heard %q, want %q", member.name, got, want)
			}
			if kinds := member.texts("joined"); slices.Contains(kinds, "plain") {
				t.Errorf("the sessions of %s are %q, want MLS in all", member.name, kinds)
			}
		}
	})
}

// room is a channel, with a record of what each application should have heard in it.
type room struct {
	moderator *app
	members   []*app
	due       map[*app][]string
	said      int
}

func openRoom(t *testing.T, moderator *app) *room {
	t.Helper()
	moderator.do(t, "create org/ns/room")
	return &room{moderator: moderator, members: []*app{moderator}, due: map[*app][]string{}}
}

func (r *room) invite(t *testing.T, member *app) {
	t.Helper()
	r.moderator.do(t, "invite "+member.name)
	member.waitCount(t, "joined", len(member.texts("left"))+1)
	r.members = append(r.members, member)
}

func (r *room) remove(t *testing.T, member *app) {
	t.Helper()
	r.moderator.do(t, "remove "+member.name)
	member.waitCount(t, "left", len(member.texts("joined")))
	r.members = slices.DeleteFunc(r.members, func(a *app) bool { return a == member })
}

func (r *room) end(t *testing.T) {
	t.Helper()
	r.moderator.do(t, "close")
	for _, member := range r.members {
		member.waitCount(t, "left", len(member.texts("joined")))
	}
}

// talk lets each member say a word. It does not wait for routes: docs/applications.md tells
// applications that waiting for each acknowledgement is enough.
func (r *room) talk(t *testing.T) {
	t.Helper()
	for _, speaker := range r.members {
		r.said++
		word := fmt.Sprintf("word-%d", r.said)
		speaker.do(t, "say "+word)
		for _, member := range r.members {
			if member != speaker {
				member.wantOnce(t, word)
				r.due[member] = append(r.due[member], word)
			}
		}
	}
}
