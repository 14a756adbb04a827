package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

// maxProblems limits the number of errors reported for a file, and separately the number of warnings.
var maxProblems = input.Configuration.MaxProblems()

// maxUnknownKeys limits the unknown keys of a file, since each must be compared with all known keys.
const maxUnknownKeys = 50_000

// decoder collects the errors and warnings about one configuration file.
type decoder struct {
	hasSection   bool // true if the file is {}, or sets a known section other than "tracing"
	refusesEmpty bool

	file                string
	topLevel            object
	originalText        map[*yaml.Node]string // the text of values before references were replaced; see input.Resolver
	problems            []input.Problem
	warnings            []input.Problem
	unsupportedSettings []input.Problem

	// oldLoggingKeys has a problem for each logging key of upstream's control plane before 1.5. They
	// are warnings, unless the file is rejected for other old keys: then they are errors too, so that
	// all old keys are listed together.
	oldLoggingKeys []input.Problem
	hasFatalOldKey bool // true if a key of upstream's control plane before 1.5 makes the file invalid

	usedEndpoints map[string]input.Problem // where in the file each endpoint first appears

	misplacedKeys   []misplacedKey // checked once the whole file is decoded
	unknownKeyCount int            // so far in the file

	// sectionsByKey and ownKeys are the package's variables of the same names. Those are computed from the
	// tables, which refer to the decoder's methods, so a method that named them would close an
	// initialization cycle.
	sectionsByKey func() map[string][]string
	ownKeys       func() map[string][]ownKey

	// visitKeys, if set, is called with each table of known keys. A test uses it to enumerate all keys.
	visitKeys func(path string, known fields)
}

// value is a YAML node of the file, with the key path that leads to it.
type value struct {
	*decoder
	node *yaml.Node
	path string
}

// decodeFunc decodes a value into a part of the configuration.
type decodeFunc func(value)

// fields maps each known key of an object to its decoder.
type fields map[string]decodeFunc

func (v value) problem(text string) input.Problem {
	return input.Problem{File: v.file, Line: v.node.Line, Key: v.path, Text: text}
}

func (v value) fail(text string) { v.problems = append(v.problems, v.problem(text)) }

func (v value) warn(text string) {
	switch {
	case len(v.warnings) < maxProblems:
		v.warnings = append(v.warnings, v.problem(text))
	case len(v.warnings) == maxProblems:
		v.warnings = append(v.warnings, v.problem("further warnings are not shown"))
	}
}

// rejectValue adds an error that describes the value found and the accepted values. A scalar's text is
// included only if shown is true, since it may be a misplaced secret.
func (v value) rejectValue(accepted string, shown bool) {
	v.problems = append(v.problems, v.valueProblem(accepted, shown))
}

func (v value) valueProblem(accepted string, shown bool) input.Problem {
	what := "a list"
	switch {
	case v.node.Kind == yaml.MappingNode:
		what = "a map"
	case v.isNull():
		what = "no value"
	case v.node.Kind == yaml.ScalarNode && shown:
		what = "value " + v.quotedSource()
	case v.node.Kind == yaml.ScalarNode:
		what = "a single value"
	}
	return v.problem(what + ": accepted: " + accepted)
}

// quotedSource returns a scalar as it is written in the file, shortened and in quotes.
func (v value) quotedSource() string {
	text, ok := v.originalText[v.node]
	if !ok {
		text = v.node.Value
	}
	const enough = 80
	return strconv.Quote(shorten.Text(text, enough, "…"))
}

func (v value) isNull() bool {
	return v.node.Kind == yaml.ScalarNode && v.node.ShortTag() == "!!null"
}

// text returns the scalar's text, and whether the scalar is a string.
func (v value) text() (string, bool) {
	tag := v.node.ShortTag()
	return v.node.Value, v.node.Kind == yaml.ScalarNode && (tag == "!!str" || tag == "!!timestamp")
}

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
		v.visitKeys(v.path, known)
	}
	o := v.readObject()
	v.problems = append(v.problems, o.syntaxProblems...)
	for _, key := range o.keyOrder {
		child := o.keys[key]
		decodeKey, ok := known[key]
		switch {
		case ok:
			decodeKey(child)
		case len(v.problems) >= maxProblems, v.unknownKeyCount > maxUnknownKeys, child.reportOldKey():
		default:
			errorCount, warningCount := len(v.problems), len(v.warnings)
			v.reportUnknown(key, child, known, strict)
			for _, added := range [][]input.Problem{v.problems[errorCount:], v.warnings[warningCount:]} {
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
	o := object{value: v, keys: make(map[string]value), isMap: v.node.Kind == yaml.MappingNode}
	if !o.isMap {
		o.syntaxProblems = append(o.syntaxProblems, v.valueProblem("a map", false))
		return o
	}
	for i := 0; i+1 < len(v.node.Content); i += 2 {
		key, node := v.node.Content[i], v.node.Content[i+1]
		child := value{v.decoder, new(*node), input.KeyPath(v.path, key.Value)}
		// Report problems at the key's line. The value's own line would mislead for a nested map or
		// list, or for an alias.
		child.node.Line = key.Line
		if text, ok := v.originalText[node]; ok {
			v.originalText[child.node] = text
		}
		first, twice := o.keys[key.Value]
		switch {
		case key.ShortTag() == "!!merge":
			o.syntaxProblems = append(o.syntaxProblems, child.problem("merged keys are not read: write them out"))
		case key.Kind != yaml.ScalarNode || key.ShortTag() == "!!null":
			child.path = v.path
			o.syntaxProblems = append(o.syntaxProblems, child.problem("a key that is no word: accepted: words as keys"))
		case twice:
			text := fmt.Sprintf("the key is there twice, first on line %d", first.node.Line)
			o.syntaxProblems = append(o.syntaxProblems, child.problem(text))
		default:
			o.keys[key.Value] = child
			o.keyOrder = append(o.keyOrder, key.Value)
			o.hasOldKeys = o.hasOldKeys || isFatalOldKey(child.path)
		}
	}
	return o
}

func (o object) has(key string) bool {
	_, ok := o.keys[key]
	return ok
}

// hasValue reports whether the key is present and not null.
func (o object) hasValue(key string) bool { return o.has(key) && !o.keys[key].isNull() }

// failAt adds an error for a key of the map. The key need not be present.
func (o object) failAt(key, text string) {
	p := o.problem(text)
	p.Key = input.KeyPath(o.path, key)
	if o.has(key) {
		p.Line = o.keys[key].node.Line
	}
	o.problems = append(o.problems, p)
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
		v.visitKeys(v.path, fields{"type": ignore})
		for _, known := range kinds {
			v.visitKeys(v.path, known)
		}
	}
	head := v.readObject()
	accepted := strings.Join(slices.Sorted(maps.Keys(kinds)), ", ")
	tag, tagged := head.keys["type"]
	switch {
	case !head.isMap:
		v.rejectValue("a map with the key type: "+accepted, false)
		return "", head
	case !tagged:
		v.problems = append(v.problems, head.syntaxProblems...)
		for _, key := range head.keyOrder {
			head.keys[key].reportOldKey()
		}
		head.require("type", accepted)
		return "", head
	}
	kind, _ := tag.text()
	known, ok := kinds[kind]
	if !ok {
		tag.rejectValue(accepted, true)
		return "", head
	}
	withType := fields{"type": ignore}
	maps.Copy(withType, known)
	return kind, v.decodeMap(withType)
}
