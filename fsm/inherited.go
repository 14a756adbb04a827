package fsm

// inheritedEntries is for how many entries of a term the state before it is kept.
const inheritedEntries = 1000

// inheritance is the state before the first entry of a term.
type inheritance struct {
	view *View
	term uint64
}

// noteTerm runs before each entry is applied.
func (s *Store) noteTerm(logged Batch) {
	if logged.Term != s.state.meta.Term {
		s.inherited.Store(&inheritance{&View{tables: s.state.copy()}, logged.Term})
	} else if kept := s.inherited.Load(); kept != nil && logged.Index > kept.view.Index()+inheritedEntries {
		s.inherited.Store(nil)
	}
}

// TakeInherited returns a view that has all that the leaders before a term can have acted
// on: the state before the term's first entry. Later calls, and one that comes late in the
// term, get the present view, since the first caller has acted by then.
func (s *Store) TakeInherited(term uint64) *View {
	view := s.View()
	if kept := s.inherited.Swap(nil); kept != nil && kept.term == term && kept.view.Generation() == view.Generation() {
		return kept.view
	}
	return view
}
