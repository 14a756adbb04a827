package segmenttemplate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// MaxTemplateBytes limits the size of a template's source.
	MaxTemplateBytes = 128 << 10
	// maxDepth bounds how deep tags and expressions nest.
	maxDepth = 100
)

// Template is a parsed template. It may be rendered any number of times, also concurrently.
type Template struct{ body []statement }

// Parse parses and type-checks a whole template. The error's text is one line.
func Parse(source string) (_ *Template, err error) {
	defer recoverAbort(&err)
	switch {
	case strings.TrimSpace(source) == "":
		return nil, errors.New("'segments-template' must not be empty")
	case len(source) > MaxTemplateBytes:
		return nil, fmt.Errorf("'segments-template' has %d bytes, at most %d are accepted", len(source), MaxTemplateBytes)
	}
	p := &parser{tokens: lex(source)}
	body := p.parseBlock()
	if p.peek().kind != tokenEnd {
		panic(p.syntaxError("unexpected %s", p.tokens[p.pos+1]))
	}
	return &Template{body: body}, nil
}

// abort is the panic value that carries the first error up to Parse, Render or parseSegments. No
// function in between could handle the error.
type abort struct{ err error }

// recoverAbort recovers from an abort panic, and stores its error in *err. It must be deferred.
func recoverAbort(err *error) {
	switch reason := recover().(type) {
	case nil:
	case abort:
		*err = reason.err
	default:
		panic(reason)
	}
}

type parser struct {
	tokens   []token
	pos      int
	depth    int
	loopVars []string // variables of the enclosing loops, the innermost last
	// inLoopCondition is true while the condition of a {% for %} is parsed, where the variable "loop"
	// is undefined.
	inLoopCondition bool
}

func (p *parser) peek() token { return p.tokens[p.pos] }

func (p *parser) next() token {
	t := p.tokens[p.pos]
	if t.kind != tokenEnd {
		p.pos++
	}
	return t
}

func (p *parser) syntaxError(format string, args ...any) abort {
	return abort{&SyntaxError{Line: p.peek().line, Text: fmt.Sprintf(format, args...)}}
}

// accept consumes the next token if it is the given word or operator, and reports whether it did.
func (p *parser) accept(text string) bool {
	t := p.peek()
	if t.text != text || t.kind != tokenName && t.kind != tokenOperator {
		return false
	}
	p.pos++
	return true
}

func (p *parser) expect(text string) {
	if !p.accept(text) {
		panic(p.syntaxError("unexpected %s, expected %s", p.peek(), text))
	}
}

func (p *parser) expectKind(kind tokenKind, what string) token {
	if p.peek().kind != kind {
		panic(p.syntaxError("unexpected %s, expected %s", p.peek(), what))
	}
	return p.next()
}

// enter increases the nesting depth, and aborts beyond maxDepth. leave undoes it.
func (p *parser) enter() {
	if p.depth++; p.depth > maxDepth {
		panic(p.syntaxError("nested more than %d deep", maxDepth))
	}
}

func (p *parser) leave() { p.depth-- }

// parseBlock parses statements up to the end of the template, or up to a tag that ends or continues a block.
func (p *parser) parseBlock() []statement {
	p.enter()
	defer p.leave()
	var body []statement
	for {
		switch t := p.peek(); {
		case t.kind == tokenText:
			body = append(body, writeText(p.next().text))
		case t.text == "{{":
			body = append(body, p.parseOutput())
		case t.kind == tokenEnd || slices.Contains([]string{"else", "elif", "endif", "endfor"}, p.peekTag()):
			return body
		default:
			body = append(body, p.parseTag())
		}
	}
}

func (p *parser) parseOutput() statement {
	p.next()
	value := p.parseExpression()
	if value.valueType == listType && p.peek().kind == tokenEndTag {
		panic(p.syntaxError("a list cannot be written: use the filter join or tojson"))
	}
	p.expectKind(tokenEndTag, "end of variable block")
	return writeValue(value)
}

func (p *parser) parseTag() statement {
	p.next()
	switch {
	case p.accept("if"):
		return p.parseIf()
	case p.accept("for"):
		return p.parseFor()
	}
	panic(p.syntaxError("unsupported tag %s: supported are for and if", p.peek()))
}

// peekTag returns the name of the tag that comes next, "" if none does.
func (p *parser) peekTag() string {
	if t := p.peek(); t.kind == tokenTag && t.text == "{%" && p.tokens[p.pos+1].kind == tokenName {
		return p.tokens[p.pos+1].text
	}
	return ""
}

// acceptTag consumes the opening "{%" and the name of the next tag if it has the given name, and
// reports whether it did.
func (p *parser) acceptTag(name string) bool {
	if p.peekTag() != name {
		return false
	}
	p.pos += 2
	return true
}

// expectEndTag consumes the tag that ends a block, or aborts.
func (p *parser) expectEndTag(name string) {
	switch {
	case p.acceptTag(name):
		p.expectKind(tokenEndTag, "end of block")
	case p.peek().kind == tokenEnd:
		panic(p.syntaxError("unexpected end of input, expected end of block"))
	default:
		panic(p.syntaxError("unexpected %s, expected %s", p.tokens[p.pos+1], name))
	}
}

// parseBody consumes the "%}" of the current tag, and parses the block that follows.
func (p *parser) parseBody() []statement {
	p.expectKind(tokenEndTag, "end of block")
	return p.parseBlock()
}

func (p *parser) parseIf() statement {
	var branches []branch
	var otherwise []statement
	for more := true; more; more = p.acceptTag("elif") {
		branches = append(branches, branch{condition: p.parseExpression(), body: p.parseBody()})
	}
	if p.acceptTag("else") {
		otherwise = p.parseBody()
	}
	p.expectEndTag("endif")
	return ifStatement(branches, otherwise)
}

func (p *parser) parseFor() statement {
	name := p.expectKind(tokenName, "a name")
	if name.text == "loop" {
		panic(p.syntaxError("loop cannot be the variable of a for"))
	}
	p.expect("in")
	items := p.parseExpression()
	if items.valueType != listType {
		panic(p.syntaxError("%s is not iterable, only a list is", items.valueType))
	}
	var condition expression
	p.loopVars = append(p.loopVars, name.text)
	if p.accept("if") {
		p.inLoopCondition = true
		condition = p.parseExpression()
		p.inLoopCondition = false
	}
	body := p.parseBody()
	p.loopVars = p.loopVars[:len(p.loopVars)-1]
	var otherwise []statement
	if p.acceptTag("else") {
		otherwise = p.parseBody()
	}
	p.expectEndTag("endfor")
	return forStatement(items, condition, body, otherwise)
}
