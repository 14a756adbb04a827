package fsm

import (
	"cmp"
	"slices"
	"strings"
)

// NameClass holds the names that the same groups announce, in the same order of age. The same
// nodes forward them over the same links.
type NameClass struct {
	Groups []string
	// Records are in order of revision. There is at least one.
	Records []*NameRecord
}

// NameClasses returns the classes in order of their first name. It visits every name.
func (v *View) NameClasses() []*NameClass {
	var classes []*NameClass
	known := map[string]*NameClass{} // looked up only
	for record := range v.Names() {
		groups := record.Groups()
		key := strings.Join(groups, "\x00")
		class, ok := known[key]
		if !ok {
			class = &NameClass{Groups: groups}
			known[key] = class
			classes = append(classes, class)
		}
		class.Records = append(class.Records, record)
	}
	for _, class := range classes {
		slices.SortStableFunc(class.Records, func(a, b *NameRecord) int { return cmp.Compare(a.Revision, b.Revision) })
	}
	return classes
}

// Newer returns the names of the class whose revision is greater than index.
func (c *NameClass) Newer(index uint64) []*NameRecord {
	at, _ := slices.BinarySearchFunc(c.Records, index+1, func(r *NameRecord, index uint64) int {
		return cmp.Compare(r.Revision, index)
	})
	return c.Records[at:]
}
