package backup

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// burstPause ends a burst of operators' changes.
	burstPause = 10 * time.Second
	// longestBurst leaves the time for one check and an upload, within a minute of the first change.
	longestBurst = 40 * time.Second
)

// settingsWatch says when a change of what operators set is due for a backup.
type settingsWatch struct {
	saved, seen       fsm.SettingsHash
	index, generation uint64    // of the state that was seen
	changedAt         time.Time // when seen last changed
	unsavedSince      time.Time // zero while seen is saved
}

// isDue looks at a state, and reports whether a burst of changes has ended, or has lasted too long.
func (w *settingsWatch) isDue(view *fsm.View) bool {
	if view.Index() != w.index || view.Generation() != w.generation {
		w.index, w.generation = view.Index(), view.Generation()
		if settings := view.SettingsHash(); settings != w.seen {
			w.seen, w.changedAt = settings, time.Now()
		}
	}
	switch {
	case w.seen == w.saved:
		w.unsavedSince = time.Time{}
		return false
	case w.unsavedSince.IsZero():
		w.unsavedSince = time.Now()
	}
	return time.Since(w.changedAt) >= burstPause || time.Since(w.unsavedSince) >= longestBurst
}

// markSaved records the settings of the newest backup.
func (w *settingsWatch) markSaved(settings fsm.SettingsHash) {
	w.saved, w.unsavedSince = settings, time.Time{}
}
