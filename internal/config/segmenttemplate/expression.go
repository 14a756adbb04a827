package segmenttemplate

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// parseExpression parses a full expression, starting at the lowest precedence, "or".
func (p *parser) parseExpression() expression {
	p.enter()
	defer p.leave()
	return p.parseLogical("or", func() expression { return p.parseLogical("and", p.parseNot) })
}

// parseLogical parses operands joined by "and" or "or". They must be booleans: Jinja returns one of the
// operands, which equals the logical result only for booleans.
func (p *parser) parseLogical(operator string, operand func() expression) expression {
	first := operand()
	if !p.accept(operator) {
		return first
	}
	operands := []expression{first}
	for more := true; more; more = p.accept(operator) {
		operands = append(operands, operand())
	}
	for _, o := range operands {
		if o.valueType != booleanType {
			panic(p.syntaxError("%s is not a condition for %s: compare it with something", o.valueType, operator))
		}
	}
	return booleanExpr(func(r *renderer) bool {
		for _, o := range operands {
			if o.eval(r) == (operator == "or") {
				return operator == "or"
			}
		}
		return operator == "and"
	})
}

// oneStepExpr returns an expression that costs one step of work, in addition to its operands.
func oneStepExpr[T any](of valueType, eval func(r *renderer) T) expression {
	return expression{of, func(r *renderer) any {
		r.chargeWork(1)
		return eval(r)
	}}
}

func booleanExpr(eval func(r *renderer) bool) expression { return oneStepExpr(booleanType, eval) }

func (p *parser) parseNot() expression {
	if !p.accept("not") {
		return p.parseComparison()
	}
	p.enter()
	defer p.leave()
	return negate(p.parseNot())
}

func negate(operand expression) expression {
	return booleanExpr(func(r *renderer) bool { return !isTrue(operand.eval(r)) })
}

// parseComparison parses a value, or a comparison of two values.
func (p *parser) parseComparison() expression {
	left := p.parseConcat()
	negated := p.peek().text == "not" && p.peek().kind == tokenName && p.tokens[p.pos+1].text == "in"
	if negated {
		p.pos++
	}
	for _, operator := range []string{"==", "!=", "<=", ">=", "<", ">", "in"} {
		if !p.accept(operator) {
			continue
		}
		result := p.compileComparison(operator, left, p.parseConcat())
		if negated {
			result = negate(result)
		}
		return result
	}
	return left
}

// compileComparison returns an expression that compares two values of the same type or, for "in",
// searches a list or a string for a string.
func (p *parser) compileComparison(operator string, left, right expression) expression {
	switch {
	case operator == "in" && left.valueType == textType && right.valueType == listType:
		return binaryPredicate(left, right, func(r *renderer, a string, b []string) bool {
			r.chargeWork(len(b))
			return slices.Contains(b, a)
		})
	case operator == "in" && left.valueType == textType && right.valueType == textType:
		return binaryPredicate(left, right, func(r *renderer, a, b string) bool {
			r.chargeWork(len(b) / listItemBytes)
			return strings.Contains(b, a)
		})
	case operator == "in", left.valueType != right.valueType, left.valueType == listType:
	case left.valueType == textType:
		return binaryPredicate(left, right, func(r *renderer, a, b string) bool {
			r.chargeWork(min(len(a), len(b)) / listItemBytes)
			return satisfiesOrder(operator, cmp.Compare(a, b))
		})
	case left.valueType == numberType:
		return binaryPredicate(left, right, func(_ *renderer, a, b int) bool { return satisfiesOrder(operator, cmp.Compare(a, b)) })
	case operator == "==":
		return binaryPredicate(left, right, func(_ *renderer, a, b bool) bool { return a == b })
	case operator == "!=":
		return binaryPredicate(left, right, func(_ *renderer, a, b bool) bool { return a != b })
	}
	panic(p.syntaxError("%s %s %s is not supported", left.valueType, operator, right.valueType))
}

func satisfiesOrder(operator string, order int) bool {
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

// binaryPredicate returns a boolean expression over two operands, whose types the parser has checked.
func binaryPredicate[A, B any](left, right expression, of func(*renderer, A, B) bool) expression {
	return booleanExpr(func(r *renderer) bool { return of(r, left.eval(r).(A), right.eval(r).(B)) })
}

// parseConcat parses values joined by the concatenation operator "~".
func (p *parser) parseConcat() expression {
	first := p.parseFiltered()
	if !p.accept("~") {
		return first
	}
	parts := []expression{first}
	for more := true; more; more = p.accept("~") {
		parts = append(parts, p.parseFiltered())
	}
	for _, part := range parts {
		if part.valueType == listType {
			panic(p.syntaxError("~ of a list is not supported"))
		}
	}
	return expression{textType, func(r *renderer) any {
		var joined strings.Builder
		for _, part := range parts {
			text := textOf(part.eval(r))
			r.chargeWork(len(text))
			joined.WriteString(text)
		}
		return joined.String()
	}}
}

// parseFiltered parses a value and the filters and tests that follow it.
func (p *parser) parseFiltered() expression {
	value := p.parsePrimary()
	for length := 0; ; length++ {
		switch {
		case length > maxDepth:
			panic(p.syntaxError("more than %d filters", maxDepth))
		case p.accept("|"):
			value = p.parseFilter(value)
		case p.accept("is"):
			negated := p.accept("not")
			if value = p.parseIsTest(value); negated {
				value = negate(value)
			}
		default:
			return value
		}
	}
}

func (p *parser) parseFilter(of expression) expression {
	name := p.expectKind(tokenName, "a filter")
	switch list := of.valueType == listType; {
	case name.text == "tojson":
		return mapExpr(of, textType, toJSON)
	case name.text == "length" && list:
		return mapExpr(of, numberType, func(_ *renderer, v any) any { return len(v.([]string)) })
	case name.text == "length" && of.valueType == textType:
		return mapExpr(of, numberType, func(r *renderer, v any) any {
			text := v.(string)
			r.chargeWork(len(text) / listItemBytes)
			return utf8.RuneCountInString(text)
		})
	case name.text == "list" && list:
		return of
	case name.text == "join" && list:
		return p.parseJoin(of)
	case (name.text == "select" || name.text == "reject") && list:
		return p.parseSelect(of, name.text == "select")
	case slices.Contains([]string{"join", "length", "list", "reject", "select"}, name.text):
		panic(p.syntaxError("filter %s of %s is not supported", name.text, of.valueType))
	}
	panic(p.syntaxError("unsupported filter %.40q: supported are join, length, list, reject, select and tojson", name.text))
}

// mapExpr returns an expression that applies a function to the value of another expression.
func mapExpr(of expression, to valueType, change func(*renderer, any) any) expression {
	return expression{to, func(r *renderer) any { return change(r, of.eval(r)) }}
}

func (p *parser) parseJoin(of expression) expression {
	separator := constant(textType, "")
	if p.accept("(") {
		separator = p.parseArgument(textType)
		p.expect(")")
	}
	return mapExpr(of, textType, func(r *renderer, v any) any {
		items := v.([]string)
		between := separator.eval(r).(string)
		size := len(items) * (len(between) + 1)
		for _, item := range items {
			size += len(item)
		}
		r.chargeWork(size)
		return strings.Join(items, between)
	})
}

// parseSelect parses the arguments of a select or reject filter. The resulting expression keeps the
// items whose test result equals wanted.
func (p *parser) parseSelect(of expression, wanted bool) expression {
	p.expect("(")
	name := p.expectKind(tokenString, "the name of a test")
	p.expect(",")
	argument := p.parseArgument(textType, listType)
	item := oneStepExpr(textType, func(r *renderer) string { return r.item })
	passes := p.compileTest(name.text, item, argument)
	p.expect(")")
	return mapExpr(of, listType, func(r *renderer, v any) any {
		defer func(outer string) { r.item = outer }(r.item)
		var kept []string
		for _, item := range v.([]string) {
			r.item = item
			if passes.eval(r) == wanted {
				r.chargeWork(listItemBytes)
				kept = append(kept, item)
			}
		}
		return kept
	})
}

// parseIsTest parses the test after "is". The parentheses around its argument are optional.
func (p *parser) parseIsTest(of expression) expression {
	name := p.expectKind(tokenName, "a test")
	if !p.accept("(") {
		return p.compileTest(name.text, of, p.parsePrimary())
	}
	argument := p.parseArgument(textType, numberType, booleanType, listType)
	result := p.compileTest(name.text, of, argument)
	p.expect(")")
	return result
}

func (p *parser) compileTest(name string, of, argument expression) expression {
	texts := of.valueType == textType && argument.valueType == textType
	switch {
	case name == "startingwith" && texts:
		return binaryPredicate(of, argument, func(_ *renderer, a, b string) bool { return strings.HasPrefix(a, b) })
	case name == "endingwith" && texts:
		return binaryPredicate(of, argument, func(_ *renderer, a, b string) bool { return strings.HasSuffix(a, b) })
	case name == "eq":
		return p.compileComparison("==", of, argument)
	case name == "ne":
		return p.compileComparison("!=", of, argument)
	case name == "in":
		return p.compileComparison("in", of, argument)
	case name == "startingwith" || name == "endingwith":
		panic(p.syntaxError("test %s of %s with %s is not supported", name, of.valueType, argument.valueType))
	}
	panic(p.syntaxError("unsupported test %.40q: supported are endingwith, eq, in, ne and startingwith", name))
}

// parseArgument parses an expression, which must have one of the accepted types.
func (p *parser) parseArgument(accepted ...valueType) expression {
	value := p.parseExpression()
	if !slices.Contains(accepted, value.valueType) {
		panic(p.syntaxError("%s is not accepted here, expected %s", value.valueType, accepted[0]))
	}
	return value
}

func constant(of valueType, v any) expression {
	return oneStepExpr(of, func(*renderer) any { return v })
}

func (p *parser) parsePrimary() expression {
	t := p.peek()
	switch {
	case t.kind == tokenString:
		p.next()
		return constant(textType, t.text)
	case t.kind == tokenNumber:
		n, err := strconv.Atoi(t.text)
		if err != nil {
			panic(p.syntaxError("number %.20s is too large", t.text))
		}
		p.next()
		return constant(numberType, n)
	case t.kind == tokenName:
		return p.parseVariable()
	case p.accept("("):
		inner := p.parseExpression()
		p.expect(")")
		return inner
	case p.accept("["):
		return p.parseList()
	}
	panic(p.syntaxError("unexpected %s", t))
}

// parseList parses a literal list of strings.
func (p *parser) parseList() expression {
	var items []expression
	for !p.accept("]") {
		if len(items) > 0 {
			p.expect(",")
		}
		items = append(items, p.parseArgument(textType))
	}
	return expression{listType, func(r *renderer) any {
		r.chargeWork(listItemBytes * len(items))
		list := make([]string, len(items))
		for i, item := range items {
			list[i] = item.eval(r).(string)
		}
		return list
	}}
}

// parseVariable parses a variable's name, or true or false.
func (p *parser) parseVariable() expression {
	name := p.next().text
	for i, variable := range slices.Backward(p.loopVars) {
		if variable == name {
			return oneStepExpr(textType, func(r *renderer) string { return r.loops[i].items[r.loops[i].index] })
		}
	}
	switch name {
	case "groups":
		return oneStepExpr(listType, func(r *renderer) []string { return r.groups })
	case "true", "True":
		return constant(booleanType, true)
	case "false", "False":
		return constant(booleanType, false)
	case "loop":
		if len(p.loopVars) > 0 && !p.inLoopCondition {
			return p.parseLoopVariable()
		}
	}
	p.pos--
	panic(p.syntaxError("undefined value: %.40q: known are groups and the variables of loops", name))
}

func (p *parser) parseLoopVariable() expression {
	p.expect(".")
	name := p.expectKind(tokenName, "a name")
	at := len(p.loopVars) - 1
	number := func(of func(l loop) int) expression {
		return oneStepExpr(numberType, func(r *renderer) int { return of(r.loops[at]) })
	}
	switch name.text {
	case "index":
		return number(func(l loop) int { return l.index + 1 })
	case "index0":
		return number(func(l loop) int { return l.index })
	case "length":
		return number(func(l loop) int { return len(l.items) })
	case "first":
		return booleanExpr(func(r *renderer) bool { return r.loops[at].index == 0 })
	case "last":
		return booleanExpr(func(r *renderer) bool { return r.loops[at].index == len(r.loops[at].items)-1 })
	}
	panic(p.syntaxError("unsupported value loop.%.40s: supported are first, index, index0, last and length", name.text))
}
