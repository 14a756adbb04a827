package linkkey

import (
	"math"
	"regexp"
	"slices"
	"strings"
)

const (
	// enoughBits is the least estimate for a secret that passes as random. The shortest ones that
	// the cluster accepts, 32 random hexadecimal digits, get about 120.
	enoughBits = 88
	// judgedBytes bounds the work. A secret is as strong as its beginning, at least.
	judgedBytes = 256

	// These are the prices, in bits, of what an attacker tries first.
	wordBits, letterBits, patternBits = 4, 1.5, 0.125
)

var (
	// usualWords are those of examples and placeholders.
	usualWords = regexp.MustCompile(`(?i)secret|shared|password|passphrase|change[-_ ]?me|example|default|testing|cluster`)
	// usualPairs are the frequent ones of English that are not a vowel and a consonant.
	usualPairs = strings.Fields("ch ck ct ea ee gh io ld ll nd ng nt oo ou pl pr rd rs rt sh ss st th tr tt wh")
)

// runs are the orders in which people type filler.
const runs = "0123456789abcdefghijklmnopqrstuvwxyz 1234567890 qwertyuiop asdfghjkl zxcvbnm"

// Guessable reports whether a secret looks typed, and not drawn at random. That matters because a
// hub shows its public key to everybody, who can then try secrets offline.
//
// It adds up what each byte would cost an attacker. In "changemechangeme" the first word costs 4 bits
// and so does the second. In "abcdefgh" each byte from the third on costs next to nothing. It is an
// estimate: the hash of a weak password passes.
func Guessable(secret string) bool {
	secret = secret[:min(len(secret), judgedBytes)]
	bits := wordBits * float64(len(usualWords.FindAllStringIndex(secret, -1)))
	rest := usualWords.ReplaceAllString(secret, "")
	randomBits := math.Log2(alphabetSize(rest))
	for i := range len(rest) {
		switch {
		case i >= 2 && continuesPattern(rest[:i+1]), strings.ContainsRune("-_ ", rune(rest[i])):
			bits += patternBits
		case i >= 1 && continuesWord(rest[i-1], rest[i]):
			bits += letterBits
		default:
			bits += randomBits
		}
	}
	return bits < enoughBits
}

// GuessableText is the warning for a group whose secret is Guessable.
func GuessableText(group string) string {
	return "the secret of group " + group + " looks easy to guess, and whoever guesses it can register and link as that group: " +
		`make a random one with "head -c 32 /dev/urandom | base64"`
}

// continuesPattern reports whether the last three bytes of a text occur earlier in it, or are a run.
func continuesPattern(text string) bool {
	last := text[len(text)-3:]
	return strings.Contains(text[:len(text)-1], last) || strings.Contains(runs, strings.ToLower(last))
}

// continuesWord reports whether two letters could follow each other in a word.
func continuesWord(before, letter byte) bool {
	const small = 'a' - 'A' // This bit makes a capital small, and nothing else a letter.
	if before&small != 0 && letter&small == 0 {
		return false // A capital after a small letter begins a word.
	}
	before, letter = before|small, letter|small
	if before < 'a' || before > 'z' || letter < 'a' || letter > 'z' {
		return false
	}
	isVowel := func(c byte) bool { return strings.IndexByte("aeiouy", c) >= 0 }
	return isVowel(before) != isVowel(letter) || slices.Contains(usualPairs, string([]byte{before, letter}))
}

// alphabetSize returns the size of the smallest usual alphabet from which a text could be drawn.
func alphabetSize(text string) float64 {
	switch {
	case strings.Trim(text, "0123456789abcdefABCDEF-\r\n") == "":
		return 16
	case text == strings.ToLower(text) || text == strings.ToUpper(text):
		return 32
	}
	return 64
}
