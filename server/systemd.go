package server

import (
	"context"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/internal/shorten"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/internal/systemd"
)

// maxStatus keeps a message within the 4096 bytes that systemd reads.
const maxStatus = 1024 // bytes

// reportToSystemd keeps systemd informed (sd_notify) until the server stops, if the
// process is a service of Type=notify.
//
// The start is complete when the replica takes nodes, so "systemctl restart" paces a
// rolling restart. But a replica must not hold up the operator for whom it waits: the
// start is also complete if it is not a member yet, and after readyTimeout.
func (s *Server) reportToSystemd(ctx context.Context) {
	if !systemd.Listens() {
		return
	}
	var sent string
	send := func(message string) {
		if message == sent {
			return
		}
		if err := systemd.Notify(message); err != nil {
			s.logger.Warn("cannot notify systemd", "error", err)
			return
		}
		sent = message
	}
	began := time.Now()
	sleep.Every(ctx, gateInterval, func() {
		status, ready := s.serviceStatus()
		message := "STATUS=" + status
		if ready || !s.isMember() || time.Since(began) > readyTimeout {
			message += "\nREADY=1"
		}
		send(message)
	})
	send("STATUS=stopping\nSTOPPING=1")
}

// serviceStatus says in one line what /readyz says.
func (s *Server) serviceStatus() (status string, ready bool) {
	for _, check := range s.readiness() {
		if check.Problem != "" {
			// A problem may quote another replica, and a new line would be a command to systemd.
			line, _, _ := strings.Cut(check.Problem, "\n")
			return "not ready: " + shorten.Beginning(line, maxStatus), false
		}
	}
	return "serving nodes", true
}
