package server

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"runtime/pprof"

	"github.com/prometheus/common/expfmt"
)

// diagnostics returns this replica's files for a debug bundle. None needs a leader. A file
// that cannot be completed ends with the reason.
func (s *Server) diagnostics() map[string][]byte {
	files := map[string][]byte{}
	for name, write := range map[string]func(io.Writer) error{
		"config.yaml": s.writeConfig,
		"checks.txt":  s.writeChecks,
		"metrics.txt": s.writeMetrics,
		"log.txt":     s.writeLog,
		// The profiles of goroutines group equal stacks. A full dump would pause the process, and show
		// function arguments. A goroutine has leaked if nothing can wake it any more. The search for those
		// is a garbage collection, for a part of which Apply may wait.
		"goroutines.txt":        func(w io.Writer) error { return pprof.Lookup("goroutine").WriteTo(w, 1) },
		"leaked-goroutines.txt": func(w io.Writer) error { return pprof.Lookup("goroutineleak").WriteTo(w, 1) },
		"heap.pprof":            pprof.WriteHeapProfile,
	} {
		var content bytes.Buffer
		if err := write(&content); err != nil {
			fmt.Fprintln(&content, "# incomplete:", err)
		}
		files[name] = content.Bytes()
	}
	return files
}

func (s *Server) writeConfig(w io.Writer) error {
	text, err := s.settings.Redacted()
	fmt.Fprintf(w, "# The settings at the start of this replica, with defaults. This is not a configuration file.\n%s", text)
	return err
}

func (s *Server) writeChecks(w io.Writer) error {
	for _, check := range s.readinessResults() {
		fmt.Fprintf(w, "%s: %s\n", check.Name, cmp.Or(check.Problem, "ok"))
	}
	return nil
}

func (s *Server) writeMetrics(w io.Writer) error {
	families, err := s.metrics.Gather()
	for _, family := range families {
		_, failed := expfmt.MetricFamilyToText(w, family)
		err = errors.Join(err, failed)
	}
	return err
}

func (s *Server) writeLog(w io.Writer) error {
	for _, line := range s.options.Log.Recent() {
		fmt.Fprintln(w, line)
	}
	return nil
}
