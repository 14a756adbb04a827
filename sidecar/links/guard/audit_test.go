package guard

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func audited() (*visit, *strings.Builder) {
	v, log := linked(platform("report")), &strings.Builder{}
	v.refusals.log = hclog.New(&hclog.LoggerOptions{Output: log})
	return v, log
}

func wantCounts(t *testing.T, log *strings.Builder, want map[string]int) {
	t.Helper()
	for text, count := range want {
		if got := strings.Count(log.String(), text); got != count {
			t.Errorf("the log has %q %d times, want %d", text, got, count)
		}
	}
}

func TestAuditNamesEachRefusedServiceOnce(t *testing.T) {
	v, log := audited()
	for i := range 2 * maxLoggedServices {
		v.send(publication(fmt.Sprint("acme/app/", i), db), publication(own, fmt.Sprint("default/channels/", i)))
	}
	for range 2 {
		v.send(publication(own, "hub/internal/billing"), publication("old/name/one", chat), publication("old/name/two", chat), subscription("hub/rooms/all"))
	}
	wantCounts(t, log, map[string]int{
		db: 1, "hub/internal/billing": 1, "old/name/one": 1, "old/name/two": 1, "hub/rooms/all": 1,
		"default/channels/": maxLoggedPerNamespace, "list_full=namespace": 1, "list_full=tenant": 0,
	})
}

func TestAuditIsBoundedForEachTenant(t *testing.T) {
	v, log := audited()
	for i := range 2 * maxLoggedServices {
		v.send(publication(own, fmt.Sprintf("x/%d/z", i)))
	}
	v.conn = v.Protect(&v.node, "globex", &v.line)
	v.open(negotiation("of-globex"), publication(theirs, "x/0/z"))
	wantCounts(t, log, map[string]int{"tenant=acme": maxLoggedServices, "list_full=tenant": 1, "tenant=globex": 1})
}

func TestAuditRestartsWithOtherRulesOrAfterAQuietDay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, log := audited()
		for _, next := range []func(){
			func() { v.SetTerms(platform("enforce")) },
			func() { <-time.After(counterLifetime + time.Second); v.Refusals() },
			func() { v.Refusals() },
			func() {},
		} {
			v.send(publication(own, "hub/internal/cache"), publication(own, db))
			next()
		}
		wantCounts(t, log, map[string]int{db: 3})
	})
}

func TestAuditNamesEachSubscriptionFromBeforeTheGuard(t *testing.T) {
	v, log := audited()
	v.SetTerms(nil)
	v.send(subscription("hub/rooms/one"), subscription("hub/rooms/two"))
	v.SetTerms(platform("report"))
	wantCounts(t, log, map[string]int{"hub/rooms/one": 1, "hub/rooms/two": 1})
}
