//go:build compat

package compat_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/compat/joined"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// startForSites runs a replica that can invite sites, with the source of its certificate.
func startForSites(t *testing.T, source string) *process.Replica {
	t.Helper()
	r := process.Form(t, present(t), process.Member{Name: "cp-1", YAML: timeless + withSecrets, SouthboundTLS: "{source: " + source + "}"})[0]
	r.WaitStdout(t, process.StartedLine, commandTime)
	return r
}

// runSites follows two sites from their invitations to their evictions. No grace ends at its
// replica, so a slow machine prints the same.
func (s shell) runSites(t *testing.T) {
	issuer, sites := authority.New(t), joined.New()
	r := startForSites(t, issuer.Issue(t, "cp-1"))
	run := func(lines ...string) {
		for _, line := range lines {
			s.run(t, r, "slim-cp "+line)
		}
	}
	invite := func(args ...string) string {
		return strings.TrimSpace(r.MustOperate(t, append([]string{"group", "invite", "--address", r.Southbound, "--ca-file", issuer.CA()}, args...)...))
	}
	start := func(group string) {
		line := invite(group)
		s.run(t, r, "slim-cp group join $ $", line, strings.Join(joined.Flags(t, group), " "))
		s.run(t, r, "slim-cp group join $ --node-id n --dir used-before", line)
		site := sites.Start(t, s.binaries, filepath.Join(s.dir, group))
		site.Node.Announce(simulator.InstanceName("org", group, "app"))
	}
	r.MustOperate(t, "link", "add", "berlin", "paris")
	start("berlin")
	start("paris")
	s.await(t, r, 0, "slim-cp explain route org/paris/app berlin --caller org/berlin/app")
	run("status --strict --wait", "node show berlin/node-1", "explain route org/paris/app berlin/node-1",
		"explain route org/paris/app berlin --caller org/berlin/nobody")
	// Events come a moment late, and a short-lived state may have none.
	s.omit("slim-cp node show berlin/node-1", ".events[]")
	s.await(t, r, 0, "slim-cp ping berlin paris --count 1")
	s.await(t, r, 4, "slim-cp ping berlin paris --count 1 --name "+joined.LostName)
	run("ping berlin nowhere")

	s.run(t, r, "slim-cp group invite rome --address $", r.Southbound)
	s.run(t, r, "slim-cp group invite berlin --address $", r.Southbound)
	s.run(t, r, "slim-cp group invite berlin --replace --address $", r.Southbound)
	s.run(t, r, "slim-cp group join $ --kubernetes --image slim-cp --dir pod", invite("pod"))
	s.run(t, r, "slim-cp group join $ --external-endpoint $ --dir hub", invite("hub"), "hub.example:46359")
	run("config check hub/sidecar.yaml")
	s.run(t, r, "slim-cp invitation revoke $", invite("oslo", "-o", "name"))
	run("invitation list", "invitation revoke 000000000000", "group invite rome", "group join mistyped")

	r.MustOperate(t, "status", "--wait")
	run("group add berlin "+secretOf("berlin")+" --keep-old 1h", "status --wait --expect-groups berlin")
	run("node evict paris/node-1", "group evict berlin", "node evict nowhere/n", "group evict nowhere", "group evict nowhere --force",
		"eviction list", "node allow paris/node-1", "group allow berlin")
	// What an eviction warns of depends on which end has dialled.
	s.omit("slim-cp node evict paris/node-1", ".notes[]")
	s.omit("slim-cp group evict berlin", ".notes[]")

	// The sidecar has no flag --output.
	write(t, s.dir, "sidecar.yaml", "no_such_key: 1\n")
	for _, args := range []string{"sidecar", "sidecar --config sidecar.yaml", "sidecar step-aside --dir berlin/sidecar", "sidecar step-aside --dir missing"} {
		code, _, _ := process.Run(t, process.Spec{Name: args, Path: s.binaries.Path("slim-cp"), Args: strings.Fields(args), Dir: s.dir}, commandTime)
		s.surface.Add("slim-cp "+args, fmt.Sprint("exit=", code))
	}
}
