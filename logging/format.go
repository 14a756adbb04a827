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
		return jsonLogger{logger}
	}
	return logger
}

// jsonLogger shows names, addresses and durations as the text format does. Left to hclog,
// they would appear as their Go fields.
type jsonLogger struct{ hclog.Logger }

func (l jsonLogger) Log(level hclog.Level, message string, args ...any) {
	if level >= l.GetLevel() {
		l.Logger.Log(level, message, stringed(args)...)
	}
}

func (l jsonLogger) Trace(message string, args ...any) { l.Log(hclog.Trace, message, args...) }
func (l jsonLogger) Debug(message string, args ...any) { l.Log(hclog.Debug, message, args...) }
func (l jsonLogger) Info(message string, args ...any)  { l.Log(hclog.Info, message, args...) }
func (l jsonLogger) Warn(message string, args ...any)  { l.Log(hclog.Warn, message, args...) }
func (l jsonLogger) Error(message string, args ...any) { l.Log(hclog.Error, message, args...) }

func (l jsonLogger) With(args ...any) hclog.Logger {
	return jsonLogger{l.Logger.With(stringed(args)...)}
}
func (l jsonLogger) Named(name string) hclog.Logger { return jsonLogger{l.Logger.Named(name)} }
func (l jsonLogger) ResetNamed(name string) hclog.Logger {
	return jsonLogger{l.Logger.ResetNamed(name)}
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
