package fsm

// termStartRetentionEntries is for how many log entries of a term the store keeps the state from before
// that term.
const termStartRetentionEntries = 1000

// termStart is the state just before the first entry of a term.
type termStart struct {
	view *View
	term uint64
}

// trackTermStart saves the state before the first entry of each term, and drops it
// termStartRetentionEntries later. It runs before each entry is applied.
func (s *Store) trackTermStart(logged Batch) {
	if logged.Term != s.state.meta.Term {
		s.termStart.Store(&termStart{&View{tables: s.state.copy()}, logged.Term})
	} else if kept := s.termStart.Load(); kept != nil && logged.Index > kept.view.Index()+termStartRetentionEntries {
		s.termStart.Store(nil)
	}
}

// TakeInherited returns the state that a new leader inherits: the state just before the first entry of
// its term, which has everything that earlier leaders can have sent to nodes. Only the first call gets
// that state, and only early in the term. Any other call gets the current view, since the new leader
// may have acted by then.
func (s *Store) TakeInherited(term uint64) *View {
	view := s.View()
	if kept := s.termStart.Swap(nil); kept != nil && kept.term == term && kept.view.Generation() == view.Generation() {
		return kept.view
	}
	return view
}
