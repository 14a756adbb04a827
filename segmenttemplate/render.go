package segmenttemplate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

const (
	// MaxOutputBytes bounds what a template is rendered to.
	MaxOutputBytes = 8 << 20
	// maxWork bounds a rendering in values that are read and bytes that are made.
	maxWork = 64 << 20
	// workBetweenChecks is how often a renderer checks whether it is to stop.
	workBetweenChecks = 1 << 14
)

var (
	errTooMuchOutput = fmt.Errorf("more than %d MiB of output", MaxOutputBytes>>20)
	errTooMuchWork   = errors.New("too many steps")
)

// valueType is the type of an expression.
type valueType int

const (
	textType    valueType = iota // string
	numberType                   // int
	booleanType                  // bool
	listType                     // []string
)

func (t valueType) String() string {
	return [...]string{"a string", "a number", "a boolean", "a list"}[t]
}

// expression is a part of a template that has a value. eval returns a value of the Go
// type that belongs to its type.
type expression struct {
	valueType
	eval func(r *renderer) any
}

// statement is a part of a template that writes.
type statement func(r *renderer)

// renderer renders a template once.
type renderer struct {
	ctx    context.Context
	groups []string
	loops  []loop // under way, the innermost last
	item   string // that select or reject tests
	output strings.Builder
	work   int
}

// loop is a {% for %} under way.
type loop struct {
	items []string
	at    int
}

// Render renders the template for groups. It fails only where a bound is exceeded or
// the context ends.
func (t *Template) Render(ctx context.Context, groups []string) (_ string, err error) {
	defer catch(&err)
	r := &renderer{ctx: ctx, groups: groups}
	r.run(t.body)
	return r.output.String(), nil
}

// spend counts work.
func (r *renderer) spend(work int) {
	before := r.work
	if r.work += work; r.work > maxWork {
		panic(abort{errTooMuchWork})
	}
	if before/workBetweenChecks != r.work/workBetweenChecks && r.ctx.Err() != nil {
		panic(abort{r.ctx.Err()})
	}
}

func (r *renderer) run(body []statement) {
	for _, s := range body {
		r.spend(1)
		s(r)
	}
}

func writeText(text string) statement {
	return func(r *renderer) {
		if r.output.Len()+len(text) > MaxOutputBytes {
			panic(abort{errTooMuchOutput})
		}
		r.output.WriteString(text)
		r.spend(len(text))
	}
}

func writeValue(value expression) statement {
	return func(r *renderer) { writeText(textOf(value.eval(r)))(r) }
}

// textOf returns a value that is not a list as it is written.
func textOf(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case int:
		return strconv.Itoa(v)
	}
	if v == true {
		return "True"
	}
	return "False"
}

func isTrue(v any) bool {
	switch v := v.(type) {
	case string:
		return v != ""
	case int:
		return v != 0
	case []string:
		return len(v) > 0
	}
	return v == true
}

// branch is a part of an {% if %}.
type branch struct {
	condition expression
	body      []statement
}

func ifStatement(branches []branch, otherwise []statement) statement {
	return func(r *renderer) {
		for _, b := range branches {
			if isTrue(b.condition.eval(r)) {
				r.run(b.body)
				return
			}
		}
		r.run(otherwise)
	}
}

// forStatement writes its body for each of the items for which the condition holds.
func forStatement(items, condition expression, body, otherwise []statement) statement {
	return func(r *renderer) {
		v := items.eval(r)
		depth := len(r.loops)
		defer func() { r.loops = r.loops[:depth] }()
		r.loops = append(r.loops, loop{items: v.([]string)})
		if condition.eval != nil {
			r.filterLoop(depth, condition)
		}
		if len(r.loops[depth].items) == 0 {
			r.loops = r.loops[:depth]
			r.run(otherwise)
			return
		}
		for i := range r.loops[depth].items {
			r.loops[depth].at = i
			r.spend(1) // the body may be empty
			r.run(body)
		}
	}
}

func (r *renderer) filterLoop(depth int, condition expression) {
	var kept []string
	for i, item := range r.loops[depth].items {
		r.loops[depth].at = i
		r.spend(wordBytes)
		if isTrue(condition.eval(r)) {
			kept = append(kept, item)
		}
	}
	r.loops[depth] = loop{items: kept}
}

// wordBytes is what an item of a list takes.
const wordBytes = 16

// toJSON encodes a value as MiniJinja's filter does, so that it is safe in YAML.
func toJSON(r *renderer, v any) any {
	size := 8
	switch v := v.(type) {
	case string:
		size += 6 * len(v)
	case []string:
		for _, item := range v {
			size += 6*len(item) + 3
		}
	}
	r.spend(size)
	if list, ok := v.([]string); ok && list == nil {
		v = []string{}
	}
	encoded, _ := json.Marshal(v) // Strings, numbers, booleans and lists of strings cannot fail.
	return strings.ReplaceAll(string(encoded), "'", `\u0027`)
}
