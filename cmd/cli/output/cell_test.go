package output

import (
	"math"
	"testing"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// TestInstanceText: only all ones in both halves, or no id, mean no instance.
func TestInstanceText(t *testing.T) {
	const ones = math.MaxUint64
	for _, c := range []struct {
		id   *dataplanepb.NameId
		want string
	}{
		{nil, "NULL_COMPONENT"},
		{&dataplanepb.NameId{Id_0: ones, Id_1: ones}, "NULL_COMPONENT"},
		{&dataplanepb.NameId{Id_0: ones, Id_1: 1}, "ffffffff-ffff-ffff-0000-000000000001"},
		{&dataplanepb.NameId{Id_0: 1, Id_1: ones}, "00000000-0000-0001-ffff-ffffffffffff"},
		{&dataplanepb.NameId{}, "00000000-0000-0000-0000-000000000000"},
	} {
		name := &dataplanepb.Name{
			StrName: &dataplanepb.StringName{StrComponent_0: "a", StrComponent_1: "b", StrComponent_2: "c"},
			Name:    &dataplanepb.EncodedName{NameId: c.id},
		}
		if got := NameText(name, Absent); got != "a/b/c/"+c.want {
			t.Errorf("name with id %v is %s, want a/b/c/%s", c.id, got, c.want)
		}
	}
}
