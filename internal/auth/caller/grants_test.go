package caller_test

import (
	"testing"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
)

func TestTheHighestGrantCounts(t *testing.T) {
	grants := caller.Grants{
		{Role: caller.Admin, Names: []string{"spiffe://example.org/ops"}, Claims: map[string][]string{"groups": {"platform", "root"}}},
		{Role: caller.Operator, Names: []string{"alice", "bob"}},
		{Role: caller.Reader, Names: []string{caller.Everybody}},
	}
	for _, c := range []struct {
		caller caller.Caller
		want   caller.Role
	}{
		{caller.Caller{}, caller.Reader},
		{caller.Caller{Name: "alice"}, caller.Reader}, // Names are what was proved
		{caller.Caller{Names: []string{"x", "alice"}}, caller.Operator},
		{caller.Caller{Names: []string{"Alice"}}, caller.Reader},
		{caller.Caller{Names: []string{"spiffe://example.org/ops"}}, caller.Admin},
		{caller.Caller{Names: []string{"bob"}, Claims: map[string][]string{"groups": {"x", "platform"}}}, caller.Admin},
		{caller.Caller{Claims: map[string][]string{"group": {"platform"}, "groups": {"plat"}}}, caller.Reader},
	} {
		if got := grants.RoleOf(c.caller); got != c.want {
			t.Errorf("%+v is %s, want %s", c.caller, got, c.want)
		}
	}
	if got := grants[:2].RoleOf(caller.Caller{Names: []string{"*"}}); got != caller.NoRole {
		t.Errorf("who calls himself * is %s", got)
	}
	if got := (caller.Grants)(nil).RoleOf(caller.Caller{Names: []string{"alice"}}); got != caller.NoRole {
		t.Errorf("without grants alice is %s", got)
	}
}
