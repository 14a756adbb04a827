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

// Format returns a logger that writes text, or one JSON object per line. If out is a Writer, lines from
// other sources are converted to the same format.
func Format(out io.Writer, asJSON bool) hclog.Logger { return format(out, out, asJSON) }

// format is like Format, but the logger writes to through, which forwards to out.
func format(out, through io.Writer, asJSON bool) hclog.Logger {
	if writer, ok := out.(*Writer); ok {
		writer.asJSON.Store(asJSON)
	}
	logger := hclog.New(&hclog.LoggerOptions{Output: through, TimeFormat: time.RFC3339Nano, JSONFormat: asJSON, JSONEscapeDisabled: true})
	if asJSON {
		return filteredLogger{logger, argRewriter(stringifyArgs)}
	}
	return filteredLogger{logger, argRewriter(quoteBackslashes)}
}

// argRewriter is a filter that rewrites the arguments of each logged line.
type argRewriter func(args []any) []any

func (rewrite argRewriter) log(to hclog.Logger, level hclog.Level, message string, args []any) {
	if level >= to.GetLevel() {
		to.Log(level, message, rewrite(args)...)
	}
}

// quoteBackslashes quotes the values that contain a backslash. hclog escapes a quotation mark but not a
// backslash, so a value with both could end its field and forge other fields. Multi-line values need no
// quotes, since hclog indents them.
func quoteBackslashes(args []any) []any {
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

// stringifyArgs replaces each fmt.Stringer, such as a name, address or duration, by its text. In JSON,
// hclog would otherwise show its Go fields.
func stringifyArgs(args []any) []any {
	args = slices.Clone(args)
	for i, arg := range args {
		if _, ok := arg.(fmt.Stringer); ok {
			args[i] = fmt.Sprint(arg) // unlike String, Sprint survives a nil pointer
		}
	}
	return args
}

// jsonLine wraps a plain line in a JSON object.
func jsonLine(level hclog.Level, line []byte) []byte {
	if bytes.HasPrefix(line, []byte("{")) {
		return line
	}
	wrapped, _ := json.Marshal(map[string]string{ // encoding strings cannot fail
		"@level": level.String(), "@message": string(bytes.TrimSpace(line)), "@timestamp": time.Now().Format(time.RFC3339Nano),
	})
	return append(wrapped, '\n')
}
