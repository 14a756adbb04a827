package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/telemetry/systemd"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar"
)

// This file tells the site's status to "slim-cp sidecar status" and to systemd. The sidecar writes it to
// whoever connects to its socket.

const (
	statusSocket = "status.sock"
	// statusTimeout leaves time for a hung node. A sidecar that hangs is named before its watchdog restarts it.
	statusTimeout  = 15 * time.Second
	maxStatusBytes = 4 << 20
	// The line for systemd is renewed lineInterval after a change of the node or its replica. Each renewal
	// costs a request to the node, so the wait then doubles, up to the interval of a healthy or an unhealthy site.
	lineInterval                               = 2 * time.Second
	healthyLineInterval, unhealthyLineInterval = time.Minute, 10 * time.Second
)

// describe returns the site's status, with what only the process knows.
func describe(ctx context.Context, s *sidecar.Sidecar, options Options) *slimcppb.SiteStatus {
	site := s.Describe(ctx)
	if options.CheckFiles != nil {
		options.CheckFiles(ctx, site)
	}
	slices.SortStableFunc(site.GetFindings(), func(a, b *slimcppb.Finding) int { return cmp.Compare(rank(a), rank(b)) })
	site.Healthy = len(site.GetFindings()) == 0 || site.GetFindings()[0].GetImpact() == slimcppb.Impact_IMPACT_NONE
	site.Summary = summarize(site)
	return site
}

// rank puts the warnings last. The others keep their order, in which a cause comes before its effects.
func rank(finding *slimcppb.Finding) int {
	if finding.GetImpact() == slimcppb.Impact_IMPACT_NONE {
		return 1
	}
	return 0
}

func summarize(site *slimcppb.SiteStatus) string {
	if !site.GetHealthy() {
		return "Not healthy: " + site.GetFindings()[0].GetCause()
	}
	up := 0
	for _, link := range site.GetLinks() {
		if link.GetUp() {
			up++
		}
	}
	line := fmt.Sprintf("Healthy: a replica serves node %s, %d of %d links up", site.GetNode().GetNodeId(), up, len(site.GetLinks()))
	if warnings := site.GetFindings(); len(warnings) > 0 {
		line += "; warning: " + warnings[0].GetCause()
	}
	return line
}

func answerStatus(ctx context.Context, s *sidecar.Sidecar, options Options, conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(statusTimeout))
	answer, err := proto.Marshal(describe(ctx, s, options))
	if err != nil {
		options.Logger.Warn("cannot encode the site's status", "error", err)
		return
	}
	_, _ = conn.Write(answer) // The caller may have disconnected.
}

// Status asks the sidecar that runs in dir for the site's status.
func Status(ctx context.Context, dir string) (*slimcppb.SiteStatus, error) {
	conn, err := dialSocket(ctx, dir, statusSocket)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(statusTimeout)) // If SetDeadline fails, the read fails too.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	site := &slimcppb.SiteStatus{}
	answer, err := io.ReadAll(io.LimitReader(conn, maxStatusBytes))
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = ErrHung
	case err == nil && len(answer) == 0:
		err = io.ErrUnexpectedEOF
	case err == nil:
		err = proto.Unmarshal(answer, site)
	}
	if err != nil {
		return nil, fmt.Errorf("the sidecar in %s has not answered: %w", dir, cmp.Or(ctx.Err(), err))
	}
	return site, nil
}

// reportToSystemd keeps the line of "systemctl status" up to date until the context ends.
func reportToSystemd(ctx context.Context, s *sidecar.Sidecar, options Options) {
	if !systemd.NotifyEnabled() {
		return
	}
	renewal := time.NewTimer(lineInterval)
	defer renewal.Stop()
	for wait := lineInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.Changed():
			if wait > lineInterval { // Otherwise a renewal is due already, and further changes must not put it off.
				wait = lineInterval
				renewal.Reset(wait)
			}
			continue
		case <-renewal.C:
		}
		site, longest := describe(ctx, s, options), unhealthyLineInterval
		if site.GetHealthy() {
			longest = healthyLineInterval
		}
		wait = min(2*wait, longest)
		renewal.Reset(wait)
		if err := systemd.Notify(systemd.StatusMessage(site.GetSummary())); err != nil {
			options.Logger.Warn("cannot notify systemd", "error", err)
		}
	}
}
