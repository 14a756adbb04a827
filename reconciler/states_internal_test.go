package reconciler

import (
	"errors"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Each row begins with a driver that has asked for its first lists, on a continued stream.
func TestTransitionsOfADriver(t *testing.T) {
	type states struct {
		learned bool
		report  silenceReport
		flight  flightPhase
	}
	// report has the driver report its node's silence, and the log answer.
	report := func(d *driver, err error) {
		d.reportSilence()
		d.l.outbox.waiting[0].done(fsm.Result{}, err)
	}
	propose := func(d *driver) {
		d.endList()
		d.propose(d.observed(&slimcppb.Observed{}))
	}
	for name, test := range map[string]struct {
		play func(*driver)
		want states
	}{
		"nothing happens":          {func(*driver) {}, states{false, reportSettled, flightListing}},
		"the lists come":           {(*driver).endList, states{false, reportSettled, flightAsking}},
		"the node says nothing":    {func(d *driver) { d.unanswered(d.flight) }, states{false, reportSettled, flightUnanswered}},
		"that is judged":           {func(d *driver) { d.unanswered(d.flight); d.checkSilence() }, states{false, reportSettled, flightAsking}},
		"that is told too late":    {func(d *driver) { propose(d); d.unanswered(d.flight) }, states{false, reportSettled, flightProposing}},
		"the log takes a report":   {func(d *driver) { report(d, nil) }, states{false, reportSettled, flightListing}},
		"the log does not take it": {func(d *driver) { report(d, errors.New("no quorum")) }, states{false, reportDue, flightListing}},
		"the report is repeated":   {func(d *driver) { report(d, errors.New("no quorum")); d.checkSilence() }, states{false, reportOut, flightListing}},
	} {
		t.Run(name, func(t *testing.T) {
			lag(t, func(l *lagging) {
				l.catchUp()
				d, _ := l.driver("a/n1")
				test.play(d) // No time passes, so no worker looks at the driver meanwhile.
				if got := (states{d.learned, d.report, d.flight.phase}); got != test.want || d.stage != stageContinued {
					t.Errorf("got %+v in stage %d, want %+v", got, d.stage, test.want)
				}
			})
		})
	}
}
