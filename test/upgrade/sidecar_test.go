//go:build e2e

package upgrade_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/compat/joined"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Sites are upgraded by other people than the cluster, so either may be first. A site of each
// version joins the older replicas, and keeps its link while those are upgraded.
func TestSitesOfBothVersionsOutlastAnUpgrade(t *testing.T) {
	before, present := buildBefore(t), buildPresent(t)
	t.Parallel()
	issuer, sites := authority.New(t), joined.New()
	u := newCluster(t, before, present, process.Member{
		SouthboundTLS: "{source: " + issuer.Issue(t, "southbound") + "}", YAML: "topology: {registration_auth: {type: shared_secret}}\n",
	})
	u.network = sites.Network
	first := u.replicas[0]
	invite := func(by release, group string) string {
		args := []string{"group", "invite", group, "--ca-file", issuer.CA()}
		for _, r := range u.replicas {
			args = append(args, "--address", r.Southbound)
		}
		first.Use(by.Binaries)
		return first.MustOperate(t, args...)
	}
	join := func(with release, invitation string) *joined.Site {
		dir := t.TempDir()
		first.Use(with.Binaries)
		first.MustOperate(t, append([]string{"group", "join", invitation}, joined.Flags(t, dir)...)...)
		site := sites.Start(t, with.Binaries, dir)
		u.nodes = append(u.nodes, site.Node)
		return site
	}

	older, newer := join(before, invite(before, "older")), join(present, invite(before, "newer"))
	open := invite(present, "late")
	u.operate(t, first, "link", "add", "older", "newer")
	u.announce()
	u.begin(t)
	u.wantHeld(t, older, newer)
	stop := watchKept(t, sites.Network, older, newer)
	for i := range u.replicas {
		u.roll(t, present, i)
		u.wantHeld(t, older, newer)
	}
	u.finalize(t, present.schema(t))
	u.wantHeld(t, newer, older)
	stop()

	// The older command redeems at the newer replicas what was open during the upgrade.
	late := join(before, open)
	u.operate(t, first, "link", "add", "late", "newer")
	u.announce()
	u.delivered(t, "with a late site")
	u.wantHeld(t, newer, late)
}

// wantHeld waits until the cluster holds the nodes of two sites, and a ping passes between them.
func (u *upgrade) wantHeld(t *testing.T, from, to *joined.Site) {
	t.Helper()
	r := u.replicas[0]
	for _, site := range []*joined.Site{from, to} {
		site.WaitAttached(t)
		observer.Dial(t, r.Northbound).WaitConnected(t, site.Node.ID())
		var shown struct{ Held bool }
		if err := json.Unmarshal([]byte(u.operate(t, r, "node", "show", site.Node.ID(), "-o", "json")), &shown); err != nil || !shown.Held {
			t.Fatalf("%s is not held: %v", site.Node.ID(), err)
		}
	}
	// A busy machine may answer a ping too late.
	observer.Eventually(t, "a ping", func(context.Context) error {
		if code, stdout, stderr := r.Operate(t, "ping", from.Node.ID(), to.Node.ID(), "--count", "1"); code != 0 {
			return errors.New(stdout + stderr)
		}
		return nil
	})
}

// watchKept fails the test if a node loses its stream, or the link of the two is down for a moment.
// The cluster's list would not show that, since a link that is dialled again keeps its id.
func watchKept(t *testing.T, network *simulator.Network, a, b *joined.Site) (stop func()) {
	links, dials := network.Links(), a.Dials.Load()+b.Dials.Load()
	return repeat(t, func() error {
		if now := network.Links(); len(now) == 0 || !slices.Equal(now, links) {
			return fmt.Errorf("the nodes have the links %v, want %v", now, links)
		}
		if a.Dials.Load()+b.Dials.Load() != dials {
			return errors.New("a node has lost the stream to its sidecar")
		}
		return nil
	})
}
