package logging

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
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
		return filtered{logger, stringers{}}
	}
	return logger
}

// stringers shows names, addresses and durations as the text format does. Left to hclog,
// they would appear as their Go fields.
type stringers struct{}

func (stringers) log(to hclog.Logger, level hclog.Level, message string, args []any) {
	if level >= to.GetLevel() {
		to.Log(level, message, stringed(args)...)
	}
}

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
