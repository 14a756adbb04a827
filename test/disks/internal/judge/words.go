package judge

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	// crash matches the first line with which Go's runtime ends a program.
	crash = regexp.MustCompile(`^(panic: |fatal error: |unexpected fault address|SIG[A-Z]+: )`)
	// logLine matches the time at the start of a line of the log.
	logLine = regexp.MustCompile(`^\d{4}-\d\d-\d\dT`)
	// cause matches the things that a fault of a disk can concern, and the error of a failed sync.
	cause = regexp.MustCompile(`(?i)raft\.db|\.json|input/output error|\b(data directory|disk|log|snapshots?|restore|term|vote|keys?|removed|cluster)\b`)
	// advice matches an imperative at the start of a clause, or a reference to the manual. The next word
	// must follow, since "restore: " and "remove /path" are how Go wraps an error.
	advice = regexp.MustCompile(`(?i)([;:.,]|\b(and|then|or))\s+` +
		`(set|replace|restart|start|run|join|let|recover|restore|rebuild|copy|move|remove|delete|check|free|mend|repair|put|save|keep|see)\s+[a-z"\\]` +
		`|troubleshooting`)
)

// CheckStop returns an error unless a program has failed in good order: without a panic, and with last
// words that name a cause and say what to do.
func CheckStop(exitCode int, output []string) error {
	words := LastWords(output)
	switch at := slices.IndexFunc(output, crash.MatchString); {
	case at >= 0:
		return fmt.Errorf("it has crashed: %s", output[at])
	case exitCode <= 0:
		return fmt.Errorf("it has ended with exit code %d: %s", exitCode, words)
	case !cause.MatchString(words):
		return fmt.Errorf("it has stopped, and names no cause: %s", words)
	case !advice.MatchString(words):
		return fmt.Errorf("it has stopped, and does not say what to do: %s", words)
	}
	return nil
}

// LastWords returns the message with which a program has ended, or else its last line.
func LastWords(output []string) string {
	for i, line := range slices.Backward(output) {
		if strings.HasPrefix(line, "Error") {
			return strings.Join(slices.DeleteFunc(slices.Clone(output[i:]), logLine.MatchString), " ")
		}
	}
	return strings.Join(output[max(0, len(output)-1):], "")
}
