package redact

import (
	"regexp"
	"strings"
)

// Mask stands in place of a text that was taken out.
const Mask = "(redacted)"

var (
	scheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
	// address matches a word of a text that is a URL, or has a login in front of a host.
	address = regexp.MustCompile("[A-Za-z][A-Za-z0-9+.-]*://[^\\s\"`]*|[^\\s\"`]+@[^\\s\"`]*")
	// quotation matches from where a text begins to quote a structure or a key, to its end. The node
	// may have cut the text short, so a closing mark cannot be relied on.
	quotation = regexp.MustCompile(`(?s)(\{|-----BEGIN ).*`)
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
		return text // A node may refuse thousands of routes at once, so the usual words cost little.
	}
	return address.ReplaceAllStringFunc(quotation.ReplaceAllLiteralString(text, Mask), URL)
}
