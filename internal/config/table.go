package config

import "slices"

// table declares the keys of a section, in the order of the manual. The method keys of the section's
// type returns it, bound to the fields of the receiver. Four things follow from the tables: the decoding
// of a file, Keys, ownPaths and ChangedStartOnlyKeys.
//
// The parts of a single value, such as secs and nanos of a duration, need no table. They are decoded
// with plain fields, and the text of their key names them.
type table []row

// row declares a key.
type row struct {
	name string
	// decode reads the key's value. It is ignore for the key "type", which decodeVariant reads.
	decode decodeFunc

	// isOwn is true if upstream's control plane lacks the key, so that a slip in it is an error. For a
	// section it covers all keys below.
	isOwn bool

	// startOnly points to the key's field if a replica reads the key only at its start, so that a change
	// waits for a restart. It is nil if SIGHUP reads the key, as it does all of the fleet configuration.
	// For a section it covers all keys below.
	startOnly any

	// byDefault and meaning are the key's text in the manual: see Key. They are empty if the key is only a
	// section, if another key's text covers it, or if it is one of ignoredKeys.
	byDefault, meaning string

	below          table   // the keys of a section; nil for a section that the configuration lacks
	items          []table // the keys of each element of a list of sections
	northboundOnly bool    // true for a key of a listener that a southbound listener lacks
}

// fields returns the decoder of each key.
func (t table) fields() fields {
	known := make(fields, len(t))
	for _, key := range t {
		if key.decode != nil {
			known[key.name] = key.decode
		}
	}
	return known
}

// decode is the decoder of a section that has no checks beyond those of its keys.
func (t table) decode(v value) { v.decodeMap(t.fields()) }

// withoutTexts returns the keys without their texts, for a section that repeats the keys of another.
func (t table) withoutTexts() table {
	keys := slices.Clone(t)
	for i := range keys {
		keys[i].byDefault, keys[i].meaning = "", ""
	}
	return keys
}
