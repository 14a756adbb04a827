package judge

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// History is what one operator was told, who adds segments and restores snapshots, one call after the
// other. A state is the set of its segments' names.
type History struct {
	// candidates are the states that the cluster may have. There are several while the outcome of a restore
	// is unknown, the one without the restore first.
	candidates []candidate
}

// candidate is a state, but for the changes whose outcome is unknown.
type candidate struct {
	// certain maps each name that the state may have to whether it must have it.
	certain map[string]bool
	// lacksRestore is true if the last restore has had no effect on this state.
	lacksRestore bool
}

// NewHistory returns the history of a cluster whose state has these names.
func NewHistory(names []string) *History {
	c := candidate{certain: map[string]bool{}}
	for _, name := range names {
		c.certain[name] = true
	}
	return &History{candidates: []candidate{c}}
}

// Add records a call that adds a name. One that was not acknowledged may take effect at any later time.
func (h *History) Add(name string, acknowledged bool) {
	for _, c := range h.candidates {
		c.certain[name] = c.certain[name] || acknowledged
	}
}

// Restore records a call that restores a snapshot with these names. One that was not acknowledged may
// take effect until the next read or acknowledged change.
func (h *History) Restore(names []string, acknowledged bool) {
	restored := NewHistory(names).candidates[0]
	for i, c := range h.candidates {
		h.candidates[i].lacksRestore = true
		for name, certain := range c.certain {
			if !certain && !restored.certain[name] {
				restored.certain[name] = false
			}
		}
	}
	if acknowledged {
		h.candidates = nil
	}
	h.candidates = append(h.candidates, restored)
}

// RestoreWasDropped reports whether a read has shown that the last restore had no effect.
func (h *History) RestoreWasDropped() bool {
	return !slices.ContainsFunc(h.candidates, func(c candidate) bool { return !c.lacksRestore })
}

// Read judges the answer to a linearizable read. What it shows binds all later reads, at every replica.
func (h *History) Read(names []string) error {
	var fitting []candidate
	var misfits []error
	for _, c := range h.candidates {
		if err := c.compare(names); err != nil {
			misfits = append(misfits, err)
		} else {
			fitting = append(fitting, c)
		}
	}
	if len(fitting) == 0 {
		return errors.Join(misfits...)
	}
	h.candidates = fitting
	for _, name := range names {
		h.Add(name, true)
	}
	return nil
}

func (c candidate) compare(names []string) error {
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(c.certain)), func(name string) bool {
		return !c.certain[name] || slices.Contains(names, name)
	})
	foreign := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, possible := c.certain[name]
		return possible
	})
	if len(lost)+len(foreign) > 0 {
		return fmt.Errorf("it lacks %v, and should not have %v", lost, foreign)
	}
	return nil
}
