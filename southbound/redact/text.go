package redact

import (
	"regexp"
	"strings"
)

// Mask replaces a text that was removed.
const Mask = "(redacted)"

var (
	scheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
	// address matches a word that is a URL, or that has a login in front of a host.
	address = regexp.MustCompile("[A-Za-z][A-Za-z0-9+.-]*://[^\\s\"`]*|[^\\s\"`]+@[^\\s\"`]*")
	// quotedStructure matches from the first "{" or PEM header to the end of the text. The node may
	// have truncated the text, so there may be no closing delimiter.
	quotedStructure = regexp.MustCompile(`(?s)(\{|-----BEGIN ).*`)
)

// URL returns an address without its login, query and fragment. The scheme may be missing.
//
//	https://site:password@hub:443/path?token=x  →  https://hub:443/path
//
// It returns Mask if it cannot tell where the login ends: in "site:pass/word@hub", the "@" may as well
// be part of a path.
func URL(text string) string {
	prefix := scheme.FindString(text)
	rest := text[len(prefix):]
	if at := strings.LastIndexByte(rest, '@'); at >= 0 && !strings.HasPrefix(text, "unix:///") {
		if strings.ContainsAny(rest[:at], "/?#") {
			return Mask
		}
		rest = rest[at+1:]
	}
	if query := strings.IndexAny(rest, "?#"); query >= 0 {
		rest = rest[:query]
	}
	return prefix + rest
}

// Text returns a node's error without the logins of its addresses, and without any configuration or
// key that it quotes.
func Text(text string) string {
	if !strings.ContainsAny(text, "@?#{") && !strings.Contains(text, "-----") {
		return text // Fast path, since a node may reject thousands of routes at once.
	}
	return address.ReplaceAllStringFunc(quotedStructure.ReplaceAllLiteralString(text, Mask), URL)
}
