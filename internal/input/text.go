package input

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Mark is the byte order mark in UTF-8.
const Mark = "\ufeff"

// Text returns content in UTF-8 without a byte order mark. What is not text in UTF-16 or
// UTF-32 is not converted.
func Text(content []byte) []byte {
	if bytes.IndexByte(content, 0) >= 0 || !utf8.Valid(content) {
		for _, width := range []int{4, 2} {
			for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
				if text, ok := widened(content, width, order); ok {
					return bytes.TrimLeft(text, Mark)
				}
			}
		}
	}
	return bytes.TrimLeft(content, Mark)
}

// widened decodes text in units of so many bytes. It must begin with a mark, or with two
// characters of ASCII, and have no control characters.
func widened(content []byte, width int, order binary.ByteOrder) (text []byte, ok bool) {
	if len(content)%width != 0 {
		return nil, false
	}
	unit := func(at int) rune {
		if width == 2 {
			return rune(order.Uint16(content[at:]))
		}
		return rune(order.Uint32(content[at:])) //nolint:gosec // An invalid rune is refused below.
	}
	marked := unit(0) == '\ufeff'
	for at := 0; at < len(content); at += width {
		r := unit(at)
		if width == 2 && utf16.IsSurrogate(r) && at+width < len(content) {
			at += width
			if r = utf16.DecodeRune(r, unit(at)); r == unicode.ReplacementChar {
				return nil, false
			}
		}
		if !utf8.ValidRune(r) || unicode.IsControl(r) && !unicode.IsSpace(r) || !marked && at < 2*width && r > unicode.MaxASCII {
			return nil, false
		}
		text = utf8.AppendRune(text, r)
	}
	return text, true
}

// Bare returns a secret without what an editor adds: a mark, and the end of the line.
func Bare(secret string) string { return strings.TrimRight(strings.TrimLeft(secret, Mark), "\r\n") }

// Spellings returns a secret as it is, and then as others may have read it from their own
// files: nodes take every byte of a file, and most programs drop what Bare drops. A secret
// that is shorter than least without those bytes has no other spelling.
func Spellings(secret []byte, least int) [][]byte {
	all := [][]byte{secret}
	bare := Bare(string(Text(secret)))
	if len(bare) < least {
		return all
	}
	for _, mark := range []string{"", Mark} {
		for _, end := range []string{"", "\n", "\r\n"} {
			if other := slices.Concat([]byte(mark), []byte(bare), []byte(end)); !bytes.Equal(other, secret) {
				all = append(all, other)
			}
		}
	}
	return all
}

// invisible reports whether a character shows as a space, or not at all, and is no space
// for a parser.
func invisible(r rune) bool {
	return r > unicode.MaxASCII && (unicode.IsSpace(r) || unicode.Is(unicode.Cf, r))
}

// withLineFeeds ends every line with a line feed alone.
func withLineFeeds(text []byte) string {
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text))
}
