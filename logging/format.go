package logging

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Format returns a logger that writes text, or one JSON object per line.
// If out is a Writer, its other lines follow the format.
func Format(out io.Writer, asJSON bool) hclog.Logger { return format(out, out, asJSON) }

// format is Format for lines that reach out through another writer.
func format(out, through io.Writer, asJSON bool) hclog.Logger {
	if writer, ok := out.(*Writer); ok {
		writer.json.Store(asJSON)
	}
	logger := hclog.New(&hclog.LoggerOptions{Output: through, TimeFormat: time.RFC3339Nano, JSONFormat: asJSON, JSONEscapeDisabled: true})
	if asJSON {
		return filtered{logger, rewriter(stringed)}
	}
	return filtered{logger, rewriter(quoted)}
}

// rewriter changes the arguments of each line that is written.
type rewriter func(args []any) []any

func (rewrite rewriter) log(to hclog.Logger, level hclog.Level, message string, args []any) {
	if level >= to.GetLevel() {
		to.Log(level, message, rewrite(args)...)
	}
}

// quoted keeps each value inside its field. hclog escapes a quotation mark but not a backslash, so a value with
// both could end its field and forge others. hclog indents a value of several lines, which needs no quotes.
func quoted(args []any) []any {
	args = slices.Clone(args)
	for i := 1; i < len(args); i += 2 {
		switch args[i].(type) {
		case string, error, fmt.Stringer:
			if text := fmt.Sprint(args[i]); strings.Contains(text, `\`) && !strings.Contains(text, "\n") {
				args[i] = hclog.Quote(text)
			}
		}
	}
	return args
}

// stringed shows names, addresses and durations as the text format does. Left to hclog,
// they would appear as their Go fields.
func stringed(args []any) []any {
	args = slices.Clone(args)
	for i, arg := range args {
		if _, ok := arg.(fmt.Stringer); ok {
			args[i] = fmt.Sprint(arg) // which survives a nil pointer
		}
	}
	return args
}

// jsonLine wraps a line that no logger has formatted: that of a library, or the last error.
func jsonLine(line []byte) []byte {
	if bytes.HasPrefix(line, []byte("{")) {
		return line
	}
	level := "warn"
	if bytes.HasPrefix(line, []byte("Error: ")) {
		level = "error"
	}
	wrapped, _ := json.Marshal(map[string]string{ // strings cannot fail
		"@level": level, "@message": string(bytes.TrimSpace(line)), "@timestamp": time.Now().Format(time.RFC3339Nano),
	})
	return append(wrapped, '\n')
}
