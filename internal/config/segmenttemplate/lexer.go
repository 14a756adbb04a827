package segmenttemplate

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

type tokenKind int

const (
	tokenText     tokenKind = iota // outside of tags
	tokenTag                       // {% or {{
	tokenEndTag                    // %} or }}
	tokenName                      // a name or a keyword
	tokenString                    // without its quotes
	tokenNumber                    // digits
	tokenOperator                  // punctuation
	tokenEnd                       // end of input
)

type token struct {
	kind tokenKind
	text string
	line int
}

func (t token) String() string {
	if t.kind == tokenEnd {
		return "end of input"
	}
	return fmt.Sprintf("%.40q", t.text)
}

// SyntaxError is a mistake in a template.
type SyntaxError struct {
	Line int
	Text string
}

// Error returns the message, on one line.
func (e *SyntaxError) Error() string {
	return fmt.Sprintf("syntax error: %s (in segments-template:%d)", e.Text, e.Line)
}

// lexer cuts a template into tokens.
type lexer struct {
	rest             string
	line             int
	tokens           []token
	trimLeadingSpace bool // true if the last tag ended with "-", which strips the white space after it
}

// lex returns the tokens of a template, tokenEnd last. A single line break at the end of
// a template is dropped, as in MiniJinja.
func lex(source string) []token {
	l := &lexer{rest: strings.TrimSuffix(strings.TrimSuffix(source, "\n"), "\r"), line: 1}
	for l.rest != "" {
		if l.scanText(); l.rest != "" {
			l.scanTag()
		}
	}
	l.emit(tokenEnd, "")
	return l.tokens
}

func (l *lexer) syntaxError(format string, args ...any) abort {
	return abort{&SyntaxError{Line: l.line, Text: fmt.Sprintf(format, args...)}}
}

func (l *lexer) consume(n int) string {
	text := l.rest[:n]
	l.line += strings.Count(text, "\n")
	l.rest = l.rest[n:]
	return text
}

func (l *lexer) emit(kind tokenKind, text string) {
	l.tokens = append(l.tokens, token{kind: kind, text: text, line: l.line})
}

// scanText reads up to the next tag or comment.
func (l *lexer) scanText() {
	end := len(l.rest)
	for at := range len(l.rest) - 1 {
		if l.rest[at] == '{' && strings.IndexByte("{%#", l.rest[at+1]) >= 0 {
			end = at
			break
		}
	}
	text := l.rest[:end]
	if l.trimLeadingSpace {
		text = strings.TrimLeftFunc(text, unicode.IsSpace)
	}
	if strings.HasPrefix(l.rest[min(end+2, len(l.rest)):], "-") {
		text = strings.TrimRightFunc(text, unicode.IsSpace)
	}
	l.trimLeadingSpace = false
	if text != "" {
		l.emit(tokenText, text)
	}
	l.consume(end)
}

// scanTag reads a tag or a comment.
func (l *lexer) scanTag() {
	opening := l.consume(2)
	closing := map[string]string{"{{": "}}", "{%": "%}", "{#": "#}"}[opening]
	if opening == "{#" {
		end := strings.Index(l.rest, closing)
		if end < 0 {
			panic(l.syntaxError("unexpected end of comment"))
		}
		l.trimLeadingSpace = strings.HasSuffix(l.rest[:end], "-")
		l.consume(end + len(closing))
		return
	}
	l.emit(tokenTag, opening)
	if strings.HasPrefix(l.rest, "-") {
		l.consume(1)
	}
	for {
		l.consume(len(l.rest) - len(strings.TrimLeftFunc(l.rest, unicode.IsSpace)))
		l.trimLeadingSpace = strings.HasPrefix(l.rest, "-"+closing)
		switch {
		case l.rest == "":
			panic(l.syntaxError("unexpected end of input, expected %s", closing))
		case l.trimLeadingSpace, strings.HasPrefix(l.rest, closing):
			l.emit(tokenEndTag, closing)
			l.consume(strings.Index(l.rest, closing) + len(closing))
			return
		}
		l.expressionToken()
	}
}

func isNameRune(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }
func isDigit(r rune) bool    { return r >= '0' && r <= '9' }

func (l *lexer) expressionToken() {
	first, size := utf8.DecodeRuneInString(l.rest)
	switch {
	case isDigit(first):
		l.scanWhile(tokenNumber, isDigit)
	case isNameRune(first):
		l.scanWhile(tokenName, isNameRune)
	case first == '"' || first == '\'':
		l.stringToken(byte(first))
	case len(l.rest) >= 2 && strings.Contains(" == != <= >= ", " "+l.rest[:2]+" "):
		l.emit(tokenOperator, l.consume(2))
	case strings.ContainsRune("<>=|.,()[]~", first):
		l.emit(tokenOperator, l.consume(size))
	default:
		panic(l.syntaxError("unexpected character %q", first))
	}
}

// scanWhile emits a token with the longest run of runes for which belongs is true.
func (l *lexer) scanWhile(kind tokenKind, belongs func(rune) bool) {
	n := strings.IndexFunc(l.rest, func(r rune) bool { return !belongs(r) })
	if n < 0 {
		n = len(l.rest)
	}
	l.emit(kind, l.consume(n))
}

func (l *lexer) stringToken(quote byte) {
	escapes := map[byte]byte{'n': '\n', 't': '\t', 'r': '\r', '\\': '\\', '"': '"', '\'': '\''}
	var text strings.Builder
	for i := 1; i < len(l.rest); i++ {
		c := l.rest[i]
		switch {
		case c == quote:
			l.emit(tokenString, text.String())
			l.consume(i + 1)
			return
		case c == '\\' && i+1 < len(l.rest):
			i++
			escaped, ok := escapes[l.rest[i]]
			if !ok {
				panic(l.syntaxError("unknown escape \\%c in a string", l.rest[i]))
			}
			text.WriteByte(escaped)
		default:
			text.WriteByte(c)
		}
	}
	panic(l.syntaxError("unexpected end of string"))
}
