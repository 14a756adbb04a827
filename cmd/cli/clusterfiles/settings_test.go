package clusterfiles

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestMerge(t *testing.T) {
	for _, test := range []struct{ base, patch, want string }{
		{"{a: {b: 1, c: 2}}", "{a: {c: 3, d: 4}, e: 5}", "{a: {b: 1, c: 3, d: 4}, e: 5}"},
		{"{a: [1, 2]}", "{a: [2, 3]}", "{a: [1, 2, 3]}"},
		{"{a: {b: 1}}", "{a: }", "{a: {b: 1}}"},
		{"{a: {b: 1, c: 2}}", "{a: {b: {$patch: delete}, z: {$patch: delete}}}", "{a: {c: 2}}"},
		{"{a: {type: x, b: 1}}", "{a: {type: z, c: 2}}", "{a: {type: z, c: 2}}"},
		{"{a: {type: x, b: 1}}", "{a: {type: x, c: 2}}", "{a: {type: x, b: 1, c: 2}}"},
		{"{a: 1}", `{a: "007", b: &x {c: 1}, d: *x}`, `{a: "007", b: {c: 1}, d: {c: 1}}`},
		{
			"{southbound: {endpoint: a}}", "{southbound: [{endpoint: b}, {endpoint: a, c: 1}, {d: 2}]}",
			"{southbound: [{endpoint: a, c: 1, d: 2}, {endpoint: b}]}",
		},
	} {
		base, err := parseTree([]byte(test.base))
		must.Succeed(t, err)
		patch, err := parseTree([]byte(test.patch))
		must.Succeed(t, err)
		got, err := yaml.Marshal(merge(base, patch))
		must.Succeed(t, err)
		if strings.TrimSpace(string(got)) != test.want {
			t.Errorf("%s with %s is %s", test.base, test.patch, got)
		}
	}
}

func TestEveryReplicaGetsTheSharedSettings(t *testing.T) {
	withOperators(t)
	// The examples of the generated file are settings that work.
	_, examples, _ := strings.Cut(contents(t)[SettingsFile], "#\n")
	share(t, "\ufeff"+strings.NewReplacer("# ", "", "\n", "\r\n").Replace(examples+"  raft: {heartbeat_timeout: 1s}\n"))
	result := generate(t, Request{Hosts: []string{"cp-4", "cp-5"}})
	for _, replica := range result.Replicas {
		got := settingsOf(t, replica.Folder())
		shared := got.Tracing.LogLevel == "debug" && got.Cluster.Snapshots.Retain == 72 && got.Cluster.Raft.HeartbeatTimeout == time.Second
		if !shared || got.Cluster.Name != replica.Name || len(got.Cluster.Join) != 5 {
			t.Errorf("%s has %+v", replica.Name, got)
		}
	}
	if again := generate(t, Request{}); len(again.Written)+len(again.Warnings) > 0 {
		t.Errorf("the next run: %+v", again)
	}
	must.Succeed(t, os.Remove(SettingsFile))
	wantRefusal(t, Request{Renew: true}, SettingsFile+" is missing")
}

func TestWhichChangesNeedARestart(t *testing.T) {
	for name, test := range map[string]struct {
		file, content string
		request       Request
		restarts      int
	}{
		"a replica":   {SettingsFile, "", Request{Hosts: []string{"cp-4"}, Remove: []string{"cp-3"}}, 1}, // only the new one
		"roles":       {SettingsFile, "", Request{Readers: []string{"bob"}, Renew: true}, 0},
		"a log level": {SettingsFile, "tracing: {log_level: debug}", Request{}, 0},
		"a setting":   {SettingsFile, "cluster: {snapshots: {retain: 72}}", Request{}, 3},
		"a key":       {"key-2", string(keyFile("", make([]byte, encryptionKeyBytes)).content), Request{}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			withOperators(t)
			must.Succeed(t, write(test.file, []byte(test.content)))
			if got := generate(t, test.request).ReplicasToRestart; len(got) != test.restarts {
				t.Errorf("these need a restart: %v", got)
			}
		})
	}
}

func TestBadSharedSettingsAreRefused(t *testing.T) {
	withOperators(t)
	for settings, want := range map[string]string{
		"cluster:\n\tname: a": "line 2",
		"- a":                 "a map of settings",
		"limits: {links: 1}\nlimits: {groups: 1}": `line 2: the key "limits" stands twice`,
		"a: &a [*a]":                                   "alias",
		"northbound.roles: {}":                         "as a key below a key",
		"cluster: {$patch: delete}":                    "do not delete it",
		"northbound: {roles: {admin: {names: alice}}}": "a list of names",
		"cluster: {name: same}":                        "cluster.name follows from",
		"cluster: {snapshots: {retain: many}}":         "cluster.snapshots.retain",
		"northbound: {roles: {readers: {}}}":           "readers",
		"northbound: {tls: {$patch: replace}}":         "$patch",
		`admin: {endpoint: "127.0.0.1:50051"}`:         "admin.endpoint",
		`cluster: {data_dir: "${env:A}", join: 17}`:    "cluster.join",
		`cluster: {data_dir: "${environment:A}"}`:      "cluster.data_dir",
	} {
		share(t, settings)
		wantRefusal(t, Request{}, SettingsFile, want)
		problems := config.Errors(CheckSettings(t.Context(), SettingsFile))
		wantTexts(t, problems.Error(), want)
	}
}

func TestDoubtfulSharedSettingsGetAWarning(t *testing.T) {
	withOperators(t)
	for settings, want := range map[string]string{
		`southbound: {endpoint: "192.0.2.1:50052"}`: "every replica would listen on 192.0.2.1",
		"encryption: {$patch: delete}":              "cannot open secrets",
		"tracng: {log_level: debug}":                "tracng",
	} {
		share(t, settings)
		wantTexts(t, warningsOf(generate(t, Request{})), SettingsFile, want)
	}
	must.Succeed(t, write("all-replicas.yml", nil))
	wantTexts(t, warningsOf(generate(t, Request{})), "all-replicas.yml is not read")
}

func TestSharedSettingsMayNameWhatOnlyTheMachinesHave(t *testing.T) {
	withOperators(t)
	share(t, `encryption: {keys: ["${env:OLD_KEY}"]}
southbound: {tls: {source: {type: pem, cert: "${file:/run/a.pem}", key: "${file:/run/a.key}"}}}
reconciler: {wokers: 3}`)
	result := generate(t, Request{})
	wantTexts(t, contents(t)["replicas/cp-1/slim-cp.yaml"], "${env:OLD_KEY}", "${file:/etc/slim-cp/key-1}", "${file:/run/a.key}")
	if len(result.Warnings) != 1 {
		t.Errorf("want one warning: %q", result.Warnings)
	}
	wantTexts(t, warningsOf(result), SettingsFile, "wokers")
}

func TestAddressesFollowThePortsOfTheSharedSettings(t *testing.T) {
	withOperators(t)
	share(t, `{northbound: {endpoint: "0.0.0.0:1"}, southbound: {endpoint: "0.0.0.0:443"}, cluster: {endpoint: "[::]:3"}}`)
	generate(t, Request{})
	invitations, err := ReadInvitationDefaults(t.Context(), "operators/admin")
	must.Succeed(t, err)
	cluster := settingsOf(t, "replicas/cp-1").Cluster
	wantTexts(t, contents(t)["operators/admin/contexts.yaml"], "cp-2.example.org:1,")
	wantTexts(t, fmt.Sprint(invitations), "cp-2.example.org:443 ", "operators/admin/ca.pem")
	wantTexts(t, fmt.Sprint(cluster.Advertise, cluster.Join), "cp-1.example.org:3[", "cp-3.example.org:3]")
}
