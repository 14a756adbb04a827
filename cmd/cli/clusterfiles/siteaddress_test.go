package clusterfiles

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestReplicasAdvertiseTheirHostsUnlessThereIsALoadBalancer(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, Request{Hosts: []string{"cp-1.example.org", "192.0.2.1", "2001:db8::1"}})
	share(t, `southbound: {endpoint: "0.0.0.0:443"}`)
	for _, replica := range generate(t, Request{}).Replicas {
		if got := settingsOf(t, replica.Folder()).Cluster.SiteAddress; got != net.JoinHostPort(replica.Host, "443") {
			t.Errorf("%s advertises %q", replica.Name, got)
		}
		must.Succeed(t, verify(t, replica.Folder()+"/server", CAFile, replica.Host))
	}
	result := generate(t, Request{Addresses: []string{"balancer.example.org"}})
	for _, replica := range result.Replicas {
		if got := settingsOf(t, replica.Folder()).Cluster.SiteAddress; got != "" {
			t.Errorf("%s advertises %q behind a load balancer", replica.Name, got)
		}
	}
	if len(result.ReplicasToRestart) > 0 {
		t.Errorf("%v are to restart, although SIGHUP reads the address", result.ReplicasToRestart)
	}
}

func TestSharedSettingsCanEndTheAdvertising(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, Request{Hosts: []string{"cp-1"}})
	share(t, "cluster: {site_address: {$patch: delete}}")
	generate(t, Request{})
	if got := settingsOf(t, "replicas/cp-1").Cluster.SiteAddress; got != "" {
		t.Errorf("the replica advertises %q", got)
	}
}

func TestEditedFileOfAnOlderVersionHasNotDeletedTheAddress(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, Request{Hosts: []string{"cp-1"}})
	const name = "replicas/cp-1/" + replicaFileName
	older := regexp.MustCompile(`  site_address: .*\n`).ReplaceAllString(contents(t)[name], "")
	must.Succeed(t, write(name, []byte(older+"tracing: {log_level: debug}\n")))
	if got := warningsOf(generate(t, Request{})); !strings.Contains(got, "move tracing.log_level into") {
		t.Errorf("the warnings are %q", got)
	}
}
