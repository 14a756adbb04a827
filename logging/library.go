package logging

import "github.com/hashicorp/go-hclog"

// Library returns a logger for a library that cannot know what an operator must act
// on: its errors are warnings, and each message of levels has the level that is given
// there.
func Library(logger hclog.Logger, levels map[string]hclog.Level) hclog.Logger {
	return filtered{logger, library(levels)}
}

type library map[string]hclog.Level

func (levels library) log(to hclog.Logger, level hclog.Level, message string, args []any) {
	if mapped, ok := levels[message]; ok {
		level = mapped
	}
	to.Log(min(level, hclog.Warn), message, args...)
}

// filter decides what a logger gets of a line.
type filter interface {
	log(to hclog.Logger, level hclog.Level, message string, args []any)
}

// filtered is a logger whose lines pass a filter, as do those of the loggers made from it.
type filtered struct {
	hclog.Logger
	filter filter
}

func (l filtered) Log(level hclog.Level, message string, args ...any) {
	l.filter.log(l.Logger, level, message, args)
}

func (l filtered) Trace(message string, args ...any) { l.Log(hclog.Trace, message, args...) }
func (l filtered) Debug(message string, args ...any) { l.Log(hclog.Debug, message, args...) }
func (l filtered) Info(message string, args ...any)  { l.Log(hclog.Info, message, args...) }
func (l filtered) Warn(message string, args ...any)  { l.Log(hclog.Warn, message, args...) }
func (l filtered) Error(message string, args ...any) { l.Log(hclog.Error, message, args...) }

func (l filtered) With(args ...any) hclog.Logger {
	if rewrite, ok := l.filter.(rewriter); ok { // These never pass the filter.
		args = rewrite(args)
	}
	return filtered{l.Logger.With(args...), l.filter}
}

func (l filtered) Named(name string) hclog.Logger { return filtered{l.Logger.Named(name), l.filter} }

func (l filtered) ResetNamed(name string) hclog.Logger {
	return filtered{l.Logger.ResetNamed(name), l.filter}
}
