package segmenttemplate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// MaxTemplateBytes bounds a template.
	MaxTemplateBytes = 128 << 10
	// maxDepth bounds how deep tags and expressions nest.
	maxDepth = 100
)

// Template is a template that was read. It may be rendered any number of times, by
// several goroutines.
type Template struct{ body []statement }

// Parse reads a template and checks all of it. The error is one line.
func Parse(source string) (_ *Template, err error) {
	defer catch(&err)
	switch {
	case strings.TrimSpace(source) == "":
		return nil, errors.New("'segments-template' must not be empty")
	case len(source) > MaxTemplateBytes:
		return nil, fmt.Errorf("'segments-template' has %d bytes, at most %d are accepted", len(source), MaxTemplateBytes)
	}
	p := &parser{tokens: lex(source)}
	body := p.block()
	if p.peek().kind != tokenEnd {
		panic(p.fail("unexpected %s", p.tokens[p.at+1]))
	}
	return &Template{body: body}, nil
}

// abort is what the steps of this package panic with at their first error, since nothing on
// the way up to Parse, Render or parseSegments could do anything about it.
type abort struct{ err error }

// catch turns an abort into the error of the function that defers it.
func catch(err *error) {
	switch reason := recover().(type) {
	case nil:
	case abort:
		*err = reason.err
	default:
		panic(reason)
	}
}

type parser struct {
	tokens []token
	at     int
	depth  int
	loops  []string // names of the variables of the loops around
	// inCondition: the condition of a {% for %} is read, in which loop is not known.
	inCondition bool
}

func (p *parser) peek() token { return p.tokens[p.at] }

func (p *parser) next() token {
	t := p.tokens[p.at]
	if t.kind != tokenEnd {
		p.at++
	}
	return t
}

func (p *parser) fail(format string, args ...any) abort {
	return abort{&SyntaxError{Line: p.peek().line, Text: fmt.Sprintf(format, args...)}}
}

// is reports whether a word or an operator comes next, and takes it if it does.
func (p *parser) is(text string) bool {
	t := p.peek()
	if t.text != text || t.kind != tokenName && t.kind != tokenOperator {
		return false
	}
	p.at++
	return true
}

func (p *parser) want(text string) {
	if !p.is(text) {
		panic(p.fail("unexpected %s, expected %s", p.peek(), text))
	}
}

func (p *parser) wantKind(kind tokenKind, what string) token {
	if p.peek().kind != kind {
		panic(p.fail("unexpected %s, expected %s", p.peek(), what))
	}
	return p.next()
}

// enter bounds recursion; leave ends what enter began.
func (p *parser) enter() {
	if p.depth++; p.depth > maxDepth {
		panic(p.fail("nested more than %d deep", maxDepth))
	}
}

func (p *parser) leave() { p.depth-- }

// block reads statements up to the end of the template, or to a tag that ends or
// continues a block.
func (p *parser) block() []statement {
	p.enter()
	defer p.leave()
	var body []statement
	for {
		switch t := p.peek(); {
		case t.kind == tokenText:
			body = append(body, writeText(p.next().text))
		case t.text == "{{":
			body = append(body, p.value())
		case t.kind == tokenEnd || slices.Contains([]string{"else", "elif", "endif", "endfor"}, p.peekTag()):
			return body
		default:
			body = append(body, p.tag())
		}
	}
}

func (p *parser) value() statement {
	p.next()
	value := p.expression()
	if value.valueType == listType && p.peek().kind == tokenEndTag {
		panic(p.fail("a list cannot be written: use the filter join or tojson"))
	}
	p.wantKind(tokenEndTag, "end of variable block")
	return writeValue(value)
}

func (p *parser) tag() statement {
	p.next()
	switch {
	case p.is("if"):
		return p.ifTag()
	case p.is("for"):
		return p.forTag()
	}
	panic(p.fail("unsupported tag %s: supported are for and if", p.peek()))
}

// peekTag returns the name of the tag that comes next, "" if none does.
func (p *parser) peekTag() string {
	if t := p.peek(); t.kind == tokenTag && t.text == "{%" && p.tokens[p.at+1].kind == tokenName {
		return p.tokens[p.at+1].text
	}
	return ""
}

// isTag reports whether a tag comes next, and takes its beginning if it does.
func (p *parser) isTag(name string) bool {
	if p.peekTag() != name {
		return false
	}
	p.at += 2
	return true
}

// closing reads the tag that ends a block.
func (p *parser) closing(name string) {
	switch {
	case p.isTag(name):
		p.wantKind(tokenEndTag, "end of block")
	case p.peek().kind == tokenEnd:
		panic(p.fail("unexpected end of input, expected end of block"))
	default:
		panic(p.fail("unexpected %s, expected %s", p.tokens[p.at+1], name))
	}
}

// body reads the rest of a tag and what it begins.
func (p *parser) body() []statement {
	p.wantKind(tokenEndTag, "end of block")
	return p.block()
}

func (p *parser) ifTag() statement {
	var branches []branch
	var otherwise []statement
	for more := true; more; more = p.isTag("elif") {
		branches = append(branches, branch{condition: p.expression(), body: p.body()})
	}
	if p.isTag("else") {
		otherwise = p.body()
	}
	p.closing("endif")
	return ifStatement(branches, otherwise)
}

func (p *parser) forTag() statement {
	name := p.wantKind(tokenName, "a name")
	if name.text == "loop" {
		panic(p.fail("loop cannot be the variable of a for"))
	}
	p.want("in")
	items := p.expression()
	if items.valueType != listType {
		panic(p.fail("%s is not iterable, only a list is", items.valueType))
	}
	var condition expression
	p.loops = append(p.loops, name.text)
	if p.is("if") {
		p.inCondition = true
		condition = p.expression()
		p.inCondition = false
	}
	body := p.body()
	p.loops = p.loops[:len(p.loops)-1]
	var otherwise []statement
	if p.isTag("else") {
		otherwise = p.body()
	}
	p.closing("endfor")
	return forStatement(items, condition, body, otherwise)
}
