package logging

import "github.com/hashicorp/go-hclog"

// Library returns a logger for a third-party library. It logs the library's errors as warnings, since a
// library cannot know what an operator must act on. levels overrides the level of individual messages.
func Library(logger hclog.Logger, levels map[string]hclog.Level) hclog.Logger {
	return filteredLogger{logger, levelOverrides(levels)}
}

type levelOverrides map[string]hclog.Level

func (levels levelOverrides) log(to hclog.Logger, level hclog.Level, message string, args []any) {
	if mapped, ok := levels[message]; ok {
		level = mapped
	}
	to.Log(min(level, hclog.Warn), message, args...)
}

// filter decides whether and how a line is passed to a logger.
type filter interface {
	log(to hclog.Logger, level hclog.Level, message string, args []any)
}

// filteredLogger passes each line through a filter. Loggers derived from it use the same filter.
type filteredLogger struct {
	hclog.Logger
	filter filter
}

func (l filteredLogger) Log(level hclog.Level, message string, args ...any) {
	l.filter.log(l.Logger, level, message, args)
}

func (l filteredLogger) Trace(message string, args ...any) { l.Log(hclog.Trace, message, args...) }
func (l filteredLogger) Debug(message string, args ...any) { l.Log(hclog.Debug, message, args...) }
func (l filteredLogger) Info(message string, args ...any)  { l.Log(hclog.Info, message, args...) }
func (l filteredLogger) Warn(message string, args ...any)  { l.Log(hclog.Warn, message, args...) }
func (l filteredLogger) Error(message string, args ...any) { l.Log(hclog.Error, message, args...) }

func (l filteredLogger) With(args ...any) hclog.Logger {
	if rewrite, ok := l.filter.(argRewriter); ok { // The arguments of With never reach the filter, so rewrite them here.
		args = rewrite(args)
	}
	return filteredLogger{l.Logger.With(args...), l.filter}
}

func (l filteredLogger) Named(name string) hclog.Logger {
	return filteredLogger{l.Logger.Named(name), l.filter}
}

func (l filteredLogger) ResetNamed(name string) hclog.Logger {
	return filteredLogger{l.Logger.ResetNamed(name), l.filter}
}
