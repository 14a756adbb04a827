package segmenttemplate

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// expression reads an expression: words with "or" between them, down to single values.
func (p *parser) expression() expression {
	p.enter()
	defer p.leave()
	return p.logical("or", func() expression { return p.logical("and", p.not) })
}

// logical reads conditions with "and" or "or" between them. Jinja's result would be one
// of the operands, which is the same only for booleans.
func (p *parser) logical(operator string, operand func() expression) expression {
	first := operand()
	if !p.is(operator) {
		return first
	}
	operands := []expression{first}
	for more := true; more; more = p.is(operator) {
		operands = append(operands, operand())
	}
	for _, o := range operands {
		if o.valueType != booleanType {
			panic(p.fail("%s is not a condition for %s: compare it with something", o.valueType, operator))
		}
	}
	return boolean(func(r *renderer) bool {
		for _, o := range operands {
			if o.eval(r) == (operator == "or") {
				return operator == "or"
			}
		}
		return operator == "and"
	})
}

// oneStep is an expression that costs one step of work beside its operands.
func oneStep[T any](of valueType, eval func(r *renderer) T) expression {
	return expression{of, func(r *renderer) any {
		r.spend(1)
		return eval(r)
	}}
}

func boolean(eval func(r *renderer) bool) expression { return oneStep(booleanType, eval) }

func (p *parser) not() expression {
	if !p.is("not") {
		return p.comparison()
	}
	p.enter()
	defer p.leave()
	return negate(p.not())
}

func negate(operand expression) expression {
	return boolean(func(r *renderer) bool { return !isTrue(operand.eval(r)) })
}

// comparison reads a value, or two that are compared.
func (p *parser) comparison() expression {
	left := p.concat()
	negated := p.peek().text == "not" && p.peek().kind == tokenName && p.tokens[p.at+1].text == "in"
	if negated {
		p.at++
	}
	for _, operator := range []string{"==", "!=", "<=", ">=", "<", ">", "in"} {
		if !p.is(operator) {
			continue
		}
		result := p.compared(operator, left, p.concat())
		if negated {
			result = negate(result)
		}
		return result
	}
	return left
}

// compared compares values of one type, or looks for a string.
func (p *parser) compared(operator string, left, right expression) expression {
	switch {
	case operator == "in" && left.valueType == textType && right.valueType == listType:
		return both(left, right, func(r *renderer, a string, b []string) bool {
			r.spend(len(b))
			return slices.Contains(b, a)
		})
	case operator == "in" && left.valueType == textType && right.valueType == textType:
		return both(left, right, func(r *renderer, a, b string) bool {
			r.spend(len(b) / wordBytes)
			return strings.Contains(b, a)
		})
	case operator == "in", left.valueType != right.valueType, left.valueType == listType:
	case left.valueType == textType:
		return both(left, right, func(r *renderer, a, b string) bool {
			r.spend(min(len(a), len(b)) / wordBytes)
			return ordered(operator, cmp.Compare(a, b))
		})
	case left.valueType == numberType:
		return both(left, right, func(_ *renderer, a, b int) bool { return ordered(operator, cmp.Compare(a, b)) })
	case operator == "==":
		return both(left, right, func(_ *renderer, a, b bool) bool { return a == b })
	case operator == "!=":
		return both(left, right, func(_ *renderer, a, b bool) bool { return a != b })
	}
	panic(p.fail("%s %s %s is not supported", left.valueType, operator, right.valueType))
}

func ordered(operator string, order int) bool {
	switch operator {
	case "==":
		return order == 0
	case "!=":
		return order != 0
	case "<":
		return order < 0
	case "<=":
		return order <= 0
	case ">":
		return order > 0
	}
	return order >= 0
}

// both is a boolean of two values, whose types the parser has checked.
func both[A, B any](left, right expression, of func(*renderer, A, B) bool) expression {
	return boolean(func(r *renderer) bool { return of(r, left.eval(r).(A), right.eval(r).(B)) })
}

// concat reads values with "~" between them.
func (p *parser) concat() expression {
	first := p.filtered()
	if !p.is("~") {
		return first
	}
	parts := []expression{first}
	for more := true; more; more = p.is("~") {
		parts = append(parts, p.filtered())
	}
	for _, part := range parts {
		if part.valueType == listType {
			panic(p.fail("~ of a list is not supported"))
		}
	}
	return expression{textType, func(r *renderer) any {
		var joined strings.Builder
		for _, part := range parts {
			text := textOf(part.eval(r))
			r.spend(len(text))
			joined.WriteString(text)
		}
		return joined.String()
	}}
}

// filtered reads a value and the filters and tests behind it.
func (p *parser) filtered() expression {
	value := p.primary()
	for length := 0; ; length++ {
		switch {
		case length > maxDepth:
			panic(p.fail("more than %d filters", maxDepth))
		case p.is("|"):
			value = p.filter(value)
		case p.is("is"):
			negated := p.is("not")
			if value = p.isTest(value); negated {
				value = negate(value)
			}
		default:
			return value
		}
	}
}

func (p *parser) filter(of expression) expression {
	name := p.wantKind(tokenName, "a filter")
	switch list := of.valueType == listType; {
	case name.text == "tojson":
		return derived(of, textType, toJSON)
	case name.text == "length" && list:
		return derived(of, numberType, func(_ *renderer, v any) any { return len(v.([]string)) })
	case name.text == "length" && of.valueType == textType:
		return derived(of, numberType, func(r *renderer, v any) any {
			text := v.(string)
			r.spend(len(text) / wordBytes)
			return utf8.RuneCountInString(text)
		})
	case name.text == "list" && list:
		return of
	case name.text == "join" && list:
		return p.join(of)
	case (name.text == "select" || name.text == "reject") && list:
		return p.selected(of, name.text == "select")
	case slices.Contains([]string{"join", "length", "list", "reject", "select"}, name.text):
		panic(p.fail("filter %s of %s is not supported", name.text, of.valueType))
	}
	panic(p.fail("unsupported filter %.40q: supported are join, length, list, reject, select and tojson", name.text))
}

// derived makes one value of another.
func derived(of expression, to valueType, change func(*renderer, any) any) expression {
	return expression{to, func(r *renderer) any { return change(r, of.eval(r)) }}
}

func (p *parser) join(of expression) expression {
	separator := constant(textType, "")
	if p.is("(") {
		separator = p.argument(textType)
		p.want(")")
	}
	return derived(of, textType, func(r *renderer, v any) any {
		items := v.([]string)
		between := separator.eval(r).(string)
		size := len(items) * (len(between) + 1)
		for _, item := range items {
			size += len(item)
		}
		r.spend(size)
		return strings.Join(items, between)
	})
}

// selected reads the test of a select or reject, and keeps the items that pass it or
// do not.
func (p *parser) selected(of expression, wanted bool) expression {
	p.want("(")
	name := p.wantKind(tokenString, "the name of a test")
	p.want(",")
	argument := p.argument(textType, listType)
	item := oneStep(textType, func(r *renderer) string { return r.item })
	passes := p.test(name.text, item, argument)
	p.want(")")
	return derived(of, listType, func(r *renderer, v any) any {
		defer func(outer string) { r.item = outer }(r.item)
		var kept []string
		for _, item := range v.([]string) {
			r.item = item
			if passes.eval(r) == wanted {
				r.spend(wordBytes)
				kept = append(kept, item)
			}
		}
		return kept
	})
}

// isTest reads the test of an "is". Its argument may stand without parentheses.
func (p *parser) isTest(of expression) expression {
	name := p.wantKind(tokenName, "a test")
	if !p.is("(") {
		return p.test(name.text, of, p.primary())
	}
	argument := p.argument(textType, numberType, booleanType, listType)
	result := p.test(name.text, of, argument)
	p.want(")")
	return result
}

func (p *parser) test(name string, of, argument expression) expression {
	texts := of.valueType == textType && argument.valueType == textType
	switch {
	case name == "startingwith" && texts:
		return both(of, argument, func(_ *renderer, a, b string) bool { return strings.HasPrefix(a, b) })
	case name == "endingwith" && texts:
		return both(of, argument, func(_ *renderer, a, b string) bool { return strings.HasSuffix(a, b) })
	case name == "eq":
		return p.compared("==", of, argument)
	case name == "ne":
		return p.compared("!=", of, argument)
	case name == "in":
		return p.compared("in", of, argument)
	case name == "startingwith" || name == "endingwith":
		panic(p.fail("test %s of %s with %s is not supported", name, of.valueType, argument.valueType))
	}
	panic(p.fail("unsupported test %.40q: supported are endingwith, eq, in, ne and startingwith", name))
}

// argument reads an expression of one of the types.
func (p *parser) argument(accepted ...valueType) expression {
	value := p.expression()
	if !slices.Contains(accepted, value.valueType) {
		panic(p.fail("%s is not accepted here, expected %s", value.valueType, accepted[0]))
	}
	return value
}

func constant(of valueType, v any) expression {
	return oneStep(of, func(*renderer) any { return v })
}

func (p *parser) primary() expression {
	t := p.peek()
	switch {
	case t.kind == tokenString:
		p.next()
		return constant(textType, t.text)
	case t.kind == tokenNumber:
		n, err := strconv.Atoi(t.text)
		if err != nil {
			panic(p.fail("number %.20s is too large", t.text))
		}
		p.next()
		return constant(numberType, n)
	case t.kind == tokenName:
		return p.variable()
	case p.is("("):
		inner := p.expression()
		p.want(")")
		return inner
	case p.is("["):
		return p.list()
	}
	panic(p.fail("unexpected %s", t))
}

// list reads a list of strings.
func (p *parser) list() expression {
	var items []expression
	for !p.is("]") {
		if len(items) > 0 {
			p.want(",")
		}
		items = append(items, p.argument(textType))
	}
	return expression{listType, func(r *renderer) any {
		r.spend(wordBytes * len(items))
		list := make([]string, len(items))
		for i, item := range items {
			list[i] = item.eval(r).(string)
		}
		return list
	}}
}

// variable reads the name of a value.
func (p *parser) variable() expression {
	name := p.next().text
	for i, variable := range slices.Backward(p.loops) {
		if variable == name {
			return oneStep(textType, func(r *renderer) string { return r.loops[i].items[r.loops[i].at] })
		}
	}
	switch name {
	case "groups":
		return oneStep(listType, func(r *renderer) []string { return r.groups })
	case "true", "True":
		return constant(booleanType, true)
	case "false", "False":
		return constant(booleanType, false)
	case "loop":
		if len(p.loops) > 0 && !p.inCondition {
			return p.loopVariable()
		}
	}
	p.at--
	panic(p.fail("undefined value: %.40q: known are groups and the variables of loops", name))
}

func (p *parser) loopVariable() expression {
	p.want(".")
	name := p.wantKind(tokenName, "a name")
	at := len(p.loops) - 1
	number := func(of func(l loop) int) expression {
		return oneStep(numberType, func(r *renderer) int { return of(r.loops[at]) })
	}
	switch name.text {
	case "index":
		return number(func(l loop) int { return l.at + 1 })
	case "index0":
		return number(func(l loop) int { return l.at })
	case "length":
		return number(func(l loop) int { return len(l.items) })
	case "first":
		return boolean(func(r *renderer) bool { return r.loops[at].at == 0 })
	case "last":
		return boolean(func(r *renderer) bool { return r.loops[at].at == len(r.loops[at].items)-1 })
	}
	panic(p.fail("unsupported value loop.%.40s: supported are first, index, index0, last and length", name.text))
}
