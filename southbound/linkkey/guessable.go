package linkkey

import (
	"math"
	"regexp"
	"slices"
	"strings"
)

const (
	// minEntropyBits is the lowest estimated entropy at which a secret counts as random. The shortest
	// random secrets that the cluster accepts, 32 hexadecimal digits, score about 120.
	minEntropyBits = 88
	// maxEstimatedBytes limits how much of a secret is examined. A secret is at least as strong as its prefix.
	maxEstimatedBytes = 256

	// The entropy, in bits, of what an attacker tries first: a common word, a letter that continues a
	// word, and a byte that continues a pattern.
	wordBits, letterBits, patternBits = 4, 1.5, 0.125
)

var (
	// commonWords matches the words that are typical of example and placeholder secrets.
	commonWords = regexp.MustCompile(`(?i)secret|shared|password|passphrase|change[-_ ]?me|example|default|testing|cluster`)
	// commonLetterPairs are the frequent letter pairs of English, other than a vowel next to a consonant.
	commonLetterPairs = strings.Fields("ch ck ct ea ee gh io ld ll nd ng nt oo ou pl pr rd rs rt sh ss st th tr tt wh")
)

// keyboardRuns are the character sequences that people type as filler.
const keyboardRuns = "0123456789abcdefghijklmnopqrstuvwxyz 1234567890 qwertyuiop asdfghjkl zxcvbnm"

// Guessable reports whether a secret looks chosen by a person, and not random. That matters because a
// hub shows its public key to everybody, who can then try secrets offline.
//
// It adds up what each byte would cost an attacker. In "changemechangeme" the first word costs 4 bits
// and so does the second. In "abcdefgh" each byte from the third on costs next to nothing. It is an
// estimate: the hash of a weak password passes.
func Guessable(secret string) bool {
	secret = secret[:min(len(secret), maxEstimatedBytes)]
	bits := wordBits * float64(len(commonWords.FindAllStringIndex(secret, -1)))
	rest := commonWords.ReplaceAllString(secret, "")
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
	return bits < minEntropyBits
}

// GuessableWarning is the warning for a group whose secret is Guessable.
func GuessableWarning(group string) string {
	return "the secret of group " + group + " looks easy to guess, and whoever guesses it can register and link as that group: " +
		`make a random one with "head -c 32 /dev/urandom | base64"`
}

// continuesPattern reports whether the last three bytes of a text occur earlier in it, or in keyboardRuns.
func continuesPattern(text string) bool {
	last := text[len(text)-3:]
	return strings.Contains(text[:len(text)-1], last) || strings.Contains(keyboardRuns, strings.ToLower(last))
}

// continuesWord reports whether two letters could follow each other in a word.
func continuesWord(before, letter byte) bool {
	const small = 'a' - 'A' // Setting this bit lowercases an ASCII letter, and turns no other byte into a letter.
	if before&small != 0 && letter&small == 0 {
		return false // An upper-case letter after a lower-case letter begins a new word.
	}
	before, letter = before|small, letter|small
	if before < 'a' || before > 'z' || letter < 'a' || letter > 'z' {
		return false
	}
	isVowel := func(c byte) bool { return strings.IndexByte("aeiouy", c) >= 0 }
	return isVowel(before) != isVowel(letter) || slices.Contains(commonLetterPairs, string([]byte{before, letter}))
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
