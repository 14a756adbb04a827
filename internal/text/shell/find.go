package shell

import "regexp"

// quotedCommand matches a double quote and the command behind it. It leaves the closing quote to the next match, so that
// an id which only begins like a command cannot hide a real one. The console's parts.js has the same pattern.
var quotedCommand = regexp.MustCompile(`"((?:slim-cp|slimctl|sudo|systemctl|kubectl|helm) (?:[^"\\]|\\.)*)`)

// Span is the part of a text from byte Start up to byte End.
type Span struct{ Start, End int }

// Find returns the commands that a sentence has between double quotes, without those quotes. Whatever abbreviates or
// wraps sentences must leave these parts as they are: a changed command names something else, and half of one may run a value.
func Find(sentence string) (commands []Span) {
	for _, match := range quotedCommand.FindAllStringSubmatchIndex(sentence, -1) {
		commands = append(commands, Span{match[2], match[3]})
	}
	return commands
}
