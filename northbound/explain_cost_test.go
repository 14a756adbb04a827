package northbound

import (
	"fmt"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// hubWithSites returns a fleet in which the groups g0, g1 and so on each have a link with the hub h.
func hubWithSites(b *testing.B, sites int, segments ...*slimcppb.Segment) *fleet {
	b.Helper()
	f := newFleet(b, segments...)
	f.register("h/1", gateway("h-ext:1"))
	for i := range sites {
		f.register(fmt.Sprint("g", i, "/1"), inner())
	}
	for link := range f.view().Links() {
		f.reconciled(link.SourceNode, dialled(link, ""))
		f.claim("h/1", link)
	}
	return f
}

// BenchmarkStatusOfServices has 200 services, each with instances in 20 of a hub's 200 tenants.
func BenchmarkStatusOfServices(b *testing.B) {
	for name, segment := range map[string]*slimcppb.Segment{"star": spokes("all", "h", "*"), "segments": spokes("of-$group", "h", "$group")} {
		b.Run(name, func(b *testing.B) {
			f := hubWithSites(b, 200, segment)
			for i := range 200 * 20 {
				f.announceInstance(fmt.Sprint("g", i%200, "/1"), fmt.Sprint("svc", i/20), fmt.Sprintf("%16d", i))
			}
			f.confirmAll()
			for b.Loop() {
				f.convergence()
			}
		})
	}
}

// BenchmarkDiagnosis has 100 groups in a mesh with 10,000 standing names, before and after 4,800 changes.
func BenchmarkDiagnosis(b *testing.B) {
	f := newFleet(b, mesh())
	node := func(i int) string { return fmt.Sprint("g", i%100, "/1") }
	for i := range 100 {
		f.register(node(i), gateway(fmt.Sprint("g", i, ":1")))
	}
	for link := range f.view().Links() {
		f.claim(link.EndpointNode, link)
	}
	for i := range 10_000 {
		f.announce(node(i), fmt.Sprint("app-", i))
	}
	service := NewService(f.options())
	measure := func(name string, do func()) {
		f.confirmAll()
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f.reconciled(node(0), nil) // A new view remembers nothing.
				do()
			}
		})
	}
	for _, state := range []string{"idle", "churned"} {
		measure(state+"/status", func() { f.convergence() })
		measure(state+"/scrape", func() { countState(service.DiagnosisOf(f.view())); service.countDiagnosis() })
		for i := range 2400 {
			f.announce(node(i), fmt.Sprint("client-", i))
			f.withdraw(node(i), fmt.Sprint("client-", i))
		}
	}
}

// BenchmarkStatusOfManyInstances has 50 services, each with 100 instances in each of two groups. All 200
// groups reach them, and a second segment makes status look for dead ends.
func BenchmarkStatusOfManyInstances(b *testing.B) {
	f := hubWithSites(b, 200, spokes("all", "h", "*"), spokes("other", "h", "g0"))
	for i := range 50 * 200 {
		f.announceInstance(fmt.Sprint("g", i/100, "/1"), fmt.Sprint("svc", i/200), fmt.Sprintf("%16d", i))
	}
	f.confirmAll()
	for b.Loop() {
		f.convergence()
	}
}
