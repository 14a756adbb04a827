package server

import (
	"io"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/logging"
	"github.com/slim-cp/slim-cp/metrics"
	"github.com/slim-cp/slim-cp/northbound"
)

// beginMetrics makes the registry, with what there is before the state is read. Those of
// the Raft library are collected for one server in a process: for who can be asked.
func (s *Server) beginMetrics() error {
	s.metrics = metrics.NewRegistry(s.options.Version)
	s.metrics.MustRegister(s.logMetrics()...)
	s.metrics.MustRegister(s.checkMetrics())
	s.metrics.MustRegister(s.operatorConns.Collectors("northbound")...)
	s.metrics.MustRegister(s.nodeConns.Collectors("southbound")...)
	s.metrics.MustRegister(s.callsMemory.Collectors("calls")...)
	s.metrics.MustRegister(s.answersMemory.Collectors("answers")...)
	if !s.settings.Admin.Enabled {
		return nil
	}
	release, err := metrics.CollectRaft(s.metrics)
	if err == nil {
		s.releaseRaft = release
	}
	return err
}

// logMetrics say what nobody will read. Lines go through a logging.Writer if the process
// was started by its command line.
func (s *Server) logMetrics() []prometheus.Collector {
	dropped := func(w io.Writer) func() uint64 {
		if writer, ok := w.(*logging.Writer); ok {
			return writer.Dropped
		}
		return func() uint64 { return 0 }
	}
	return []prometheus.Collector{
		droppedLines("stdout", dropped(s.options.Stdout)),
		droppedLines("stderr", dropped(s.options.Stderr)),
		metrics.Counter("log", "repeated_lines_total", "Lines that were left out because the same was logged again and again.", nil,
			func() uint64 { return logging.LeftOut(s.logger) }),
	}
}

func droppedLines(stream string, count func() uint64) prometheus.Collector {
	return metrics.Counter("log", "dropped_lines_total", "Lines that were dropped because their reader was slow or gone.", metrics.Labels{"stream": stream}, count)
}

// addMetrics adds those of what a replica consists of.
func (s *Server) addMetrics(service *northbound.Service) {
	s.metrics.MustRegister(s.replica.Collectors()...)
	s.metrics.MustRegister(s.nodes.Collectors()...)
	s.metrics.MustRegister(s.relay.Collectors()...)
	s.metrics.MustRegister(s.router.Collectors()...)
	s.metrics.MustRegister(s.reconciler.Collectors()...)
	s.metrics.MustRegister(service.Collectors()...)
	s.metrics.MustRegister(s.certificates.collector())
	s.metrics.MustRegister(s.snapshots.Collectors()...)
}

// checkMetrics shows the checks of /readyz.
func (s *Server) checkMetrics() prometheus.Collector {
	gauges := &metrics.Gauges{}
	passed := gauges.Add("health", "check_ok", "1 for each check of /readyz that is passed.", "check")
	gauges.Find = func(show metrics.Show) {
		for _, check := range s.readiness() {
			show(passed, float64(metrics.Flag(check.Problem == "")), check.Name)
		}
	}
	return gauges
}
