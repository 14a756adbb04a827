package config

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// maxProblems limits the number of errors reported for a file, and separately the number of warnings.
var maxProblems = input.Configuration.MaxProblems()

// maxUnknownKeys limits the unknown keys of a file, since each must be compared with all known keys.
const maxUnknownKeys = 50_000

// decoder collects the errors and warnings about one configuration file.
type decoder struct {
	input.Document

	hasSection   bool // true if the file is {}, or sets a known section other than "tracing"
	refusesEmpty bool

	topLevel            object
	unsupportedSettings []input.Problem

	// oldLoggingKeys has a problem for each logging key of upstream's control plane before 1.5. They
	// are warnings, unless the file is rejected for other old keys: then they are errors too, so that
	// all old keys are listed together.
	oldLoggingKeys []input.Problem
	hasFatalOldKey bool // true if a key of upstream's control plane before 1.5 makes the file invalid

	usedEndpoints map[string]input.Problem // where in the file each endpoint first appears

	misplacedKeys   []misplacedKey // checked once the whole file is decoded
	unknownKeyCount int            // so far in the file

	// sectionsByKey, ownPaths and ownKeys are the package's variables of the same names. Those are computed from the
	// tables, which refer to the decoder's methods, so a method that named them would close an
	// initialization cycle.
	sectionsByKey func() map[string][]string
	ownPaths      func() []string
	ownKeys       func() map[string][]ownKey

	// visitKeys, if set, is called with each table of known keys. A test uses it to enumerate all keys.
	visitKeys func(path string, known fields)
}

// value is a value of the file, with the decoder's knowledge of the whole file.
type value struct {
	*decoder
	input.Value
}

// decodeFunc decodes a value into a part of the configuration.
type decodeFunc func(value)

// fields maps each known key of an object to its decoder.
type fields map[string]decodeFunc

// object is a YAML map whose keys have been read.
type object struct {
	value
	keys           map[string]value
	keyOrder       []string // the keys in the order of the file
	syntaxProblems []input.Problem
	isMap          bool // false if the value is not a map
	hasOldKeys     bool // true if the map has keys of upstream's control plane before 1.5; missing keys are then not reported
}

// decodeMap decodes a map with a table of known keys. An unknown key causes a warning, or an error if
// ignoring it would silently drop a setting; see unknownKeyIsFatal.
func (v value) decodeMap(known fields) object { return v.decodeObject(known, false) }

// decodeStrictMap decodes a map in which unknown keys are an error.
func (v value) decodeStrictMap(known fields) object { return v.decodeObject(known, true) }

func (v value) decodeObject(known fields, strict bool) object {
	if v.visitKeys != nil {
		v.visitKeys(v.Path, known)
	}
	o := v.readObject()
	v.Problems = append(v.Problems, o.syntaxProblems...)
	for _, key := range o.keyOrder {
		child := o.keys[key]
		decodeKey, ok := known[key]
		switch {
		case ok:
			decodeKey(child)
		case len(v.Problems) >= maxProblems, v.unknownKeyCount > maxUnknownKeys, child.reportOldKey():
		default:
			errorCount, warningCount := len(v.Problems), len(v.Warnings)
			v.reportUnknown(key, child, known, strict)
			for _, added := range [][]input.Problem{v.Problems[errorCount:], v.Warnings[warningCount:]} {
				for i := range added {
					added[i].IsUnknownKey = true
				}
			}
		}
	}
	return o
}

// readObject reads the keys of a map without decoding their values.
func (v value) readObject() object {
	o := object{value: v, keys: make(map[string]value), isMap: v.Node.Kind == yaml.MappingNode}
	var entries []input.Entry
	entries, o.syntaxProblems = v.Entries()
	for _, entry := range entries {
		o.keys[entry.Key] = value{v.decoder, entry.Value}
		o.keyOrder = append(o.keyOrder, entry.Key)
		o.hasOldKeys = o.hasOldKeys || isFatalOldKey(entry.Value.Path)
	}
	return o
}

func (o object) has(key string) bool {
	_, ok := o.keys[key]
	return ok
}

// hasValue reports whether the key is present and not null.
func (o object) hasValue(key string) bool { return o.has(key) && !o.keys[key].IsNull() }

// failAt adds an error for a key of the map. The key need not be present.
func (o object) failAt(key, text string) {
	p := o.Problem(text)
	p.Key = input.KeyPath(o.Path, key)
	if o.has(key) {
		p.Line = o.keys[key].Node.Line
	}
	o.Problems = append(o.Problems, p)
}

// require adds an error if a key is missing, unless the value is not a map or has keys of upstream's
// control plane before 1.5.
func (o object) require(key, accepted string) {
	if o.isMap && !o.hasOldKeys && !o.has(key) {
		o.failAt(key, "missing: accepted: "+accepted)
	}
}

// decodeVariant decodes a map whose other keys depend on its "type" key. It returns the type, or "" if
// that is missing or invalid.
func (v value) decodeVariant(kinds map[string]fields) (string, object) {
	if v.visitKeys != nil {
		v.visitKeys(v.Path, fields{"type": ignore})
		for _, known := range kinds {
			v.visitKeys(v.Path, known)
		}
	}
	head := v.readObject()
	accepted := strings.Join(slices.Sorted(maps.Keys(kinds)), ", ")
	tag, tagged := head.keys["type"]
	switch {
	case !head.isMap:
		v.Reject("a map with the key type: "+accepted, false)
		return "", head
	case !tagged:
		v.Problems = append(v.Problems, head.syntaxProblems...)
		for _, key := range head.keyOrder {
			head.keys[key].reportOldKey()
		}
		head.require("type", accepted)
		return "", head
	}
	kind, _ := tag.Text()
	known, ok := kinds[kind]
	if !ok {
		tag.Reject(accepted, true)
		return "", head
	}
	withType := fields{"type": ignore}
	maps.Copy(withType, known)
	return kind, v.decodeMap(withType)
}
