package fsm

import "testing"

func TestTheStateBeforeATermIsHandedOutOnce(t *testing.T) {
	for what, test := range map[string]struct{ entries, term, want uint64 }{
		"early in the term": {3, 2, 1},
		"for another term":  {3, 3, 4},
		"late in the term":  {termStartRetentionEntries + 1, 2, termStartRetentionEntries + 2},
	} {
		s, batch := New(), []Batch{{Index: 1, Term: 1}}
		for i := range test.entries {
			batch = append(batch, Batch{Index: i + 2, Term: 2})
		}
		s.ApplyBatch(batch)
		if index := s.TakeInherited(test.term).Index(); index != test.want {
			t.Errorf("%s: index %d, want %d", what, index, test.want)
		}
		if s.TakeInherited(test.term) != s.View() {
			t.Errorf("%s: a second leadership does not get what the first one knew", what)
		}
	}
}
