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
	// MaxOutputBytes limits the size of a rendered template.
	MaxOutputBytes = 8 << 20
	// maxWork limits the work of one rendering, counted as values read plus bytes produced.
	maxWork = 64 << 20
	// workBetweenChecks is the amount of work after which a renderer checks its context again.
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

// expression is a compiled template expression. eval returns a value of the Go type that corresponds to
// its valueType.
type expression struct {
	valueType
	eval func(r *renderer) any
}

// statement is a compiled part of a template that writes output.
type statement func(r *renderer)

// renderer renders a template once.
type renderer struct {
	ctx    context.Context
	groups []string
	loops  []loop // the running loops, the innermost last
	item   string // the list item that select or reject is testing
	output strings.Builder
	work   int
}

// loop is the state of a running {% for %}.
type loop struct {
	items []string
	index int
}

// Render renders the template for the given groups. It fails only if a limit is exceeded or the context ends.
func (t *Template) Render(ctx context.Context, groups []string) (_ string, err error) {
	defer recoverAbort(&err)
	r := &renderer{ctx: ctx, groups: groups}
	r.run(t.body)
	return r.output.String(), nil
}

// chargeWork adds to the work counter. It aborts the rendering beyond maxWork, or if the context has ended.
func (r *renderer) chargeWork(work int) {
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
		r.chargeWork(1)
		s(r)
	}
}

func writeText(text string) statement {
	return func(r *renderer) {
		if r.output.Len()+len(text) > MaxOutputBytes {
			panic(abort{errTooMuchOutput})
		}
		r.output.WriteString(text)
		r.chargeWork(len(text))
	}
}

func writeValue(value expression) statement {
	return func(r *renderer) { writeText(textOf(value.eval(r)))(r) }
}

// textOf formats a string, number or boolean for the output.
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

// branch is one condition of an {% if %}, with its body.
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

// forStatement returns a statement that runs body for each item that satisfies the condition. If there
// is no such item, it runs otherwise.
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
			r.loops[depth].index = i
			r.chargeWork(1) // count each iteration, since the body may be empty
			r.run(body)
		}
	}
}

func (r *renderer) filterLoop(depth int, condition expression) {
	var kept []string
	for i, item := range r.loops[depth].items {
		r.loops[depth].index = i
		r.chargeWork(listItemBytes)
		if isTrue(condition.eval(r)) {
			kept = append(kept, item)
		}
	}
	r.loops[depth] = loop{items: kept}
}

// listItemBytes is the memory size of one list item, a string header. Operations on lists and strings
// count their work towards maxWork in this unit.
const listItemBytes = 16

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
	r.chargeWork(size)
	if list, ok := v.([]string); ok && list == nil {
		v = []string{}
	}
	encoded, _ := json.Marshal(v) // Strings, numbers, booleans and lists of strings cannot fail.
	return strings.ReplaceAll(string(encoded), "'", `\u0027`)
}
