package northbound

import (
	"fmt"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// BenchmarkStatusOfServices has 200 services, each with instances in 20 of a hub's 200 tenants.
func BenchmarkStatusOfServices(b *testing.B) {
	for name, segment := range map[string]*slimcppb.Segment{"star": spokes("all", "h", "*"), "segments": spokes("of-$group", "h", "$group")} {
		b.Run(name, func(b *testing.B) {
			f := newFleet(b, segment)
			f.register("h/1", gateway("h-ext:1"))
			for i := range 200 {
				f.register(fmt.Sprint("g", i, "/1"), inner())
			}
			for link := range f.view().Links() {
				f.reconciled(link.SourceNode, dialled(link, ""))
				f.claim("h/1", link)
			}
			for i := range 200 * 20 {
				name, s := appName(fmt.Sprint("svc", i/20)), f.sessions[fmt.Sprint("g", i%200, "/1")]
				name.InstanceId = fmt.Appendf(nil, "%16d", i)
				s.sequence++
				f.apply(&slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
					Session: s.name, Sequence: s.sequence, Changes: []*slimcppb.NameChange{{Name: name}},
				}}})
			}
			f.confirmAll()
			for b.Loop() {
				f.convergence()
			}
		})
	}
}
