package unicode15

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// IsPrint is unicode.IsPrint, fixed at Unicode 15.
func IsPrint(r rune) bool {
	passed, _ := slices.BinarySearch(printableBoundaries, r+1)
	return passed%2 == 1
}

// IsVisible reports whether a character is printable, and none of the fillers and variation selectors that have no shape.
func IsVisible(r rune) bool {
	passed, _ := slices.BinarySearch(shapelessBoundaries, r+1)
	return IsPrint(r) && passed%2 == 0
}

// shapelessBoundaries has the first character of each range of printable characters without a shape, and the one after its last.
var shapelessBoundaries = []rune{
	0x34f, 0x350, 0x115f, 0x1161, 0x17b4, 0x17b6, 0x180b, 0x1810, 0x3164, 0x3165, 0xfe00, 0xfe10, 0xffa0, 0xffa1, 0xe0100, 0xe01f0,
}

// IsControl is unicode.IsControl, fixed at Unicode 15.
func IsControl(r rune) bool { return 0 <= r && r < 0x20 || 0x7f <= r && r < 0xa0 }

// IsSpace is unicode.IsSpace, fixed at Unicode 15.
func IsSpace(r rune) bool {
	return 0x2000 <= r && r <= 0x200a || strings.ContainsRune("\t\n\v\f\r \u0085\u00a0\u1680\u2028\u2029\u202f\u205f\u3000", r)
}

// EqualFold is like strings.EqualFold, provided that one of the texts is ASCII, as the name of a replica is.
func EqualFold(a, b string) bool { return strings.Map(fold, a) == strings.Map(fold, b) }

func fold(r rune) rune {
	switch {
	case 'A' <= r && r <= 'Z':
		return r + 'a' - 'A'
	case r == '\u017f': // the long s
		return 's'
	case r == '\u212a': // the Kelvin sign
		return 'k'
	}
	return r
}

// Quote is strconv.Quote, which the verb %q uses, fixed at Unicode 15.
func Quote(text string) string {
	quoted := []byte{'"'}
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if size > 1 && IsPrint(r) {
			quoted = append(quoted, text[:size]...)
		} else {
			escaped := strconv.QuoteToASCII(text[:size])
			quoted = append(quoted, escaped[1:len(escaped)-1]...)
		}
		text = text[size:]
	}
	return string(append(quoted, '"'))
}
