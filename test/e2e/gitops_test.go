//go:build e2e

package e2e_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

const roundTrip = `"$CP" topology show | "$CP" topology apply - --dry-run --exit-code`

func TestTopologyInGit(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	d.Dev(t, "--groups 2 --topology none")
	d.Run(t, `"$CP" link add group-1 group-2`)
	wantAtDesk(t, d, roundTrip, 0, "already active")
	wantAtDesk(t, d, `"$CP" topology show | tee fleet.yaml`, 0, "  # links:\n  #   - group: group-1\n  #     neighbors: [group-2]\n")

	d.Run(t, `sed -i '/Commands manage/d; s/^  # /  /; s/\[group-2\]/[group-2, grop-3]/; s/failover_grace: 1s/failover_grace: 2s/' fleet.yaml`)
	wantAtDesk(t, d, `"$CP" config check -c - < fleet.yaml`, 0, "is valid")
	wantAtDesk(t, d, `"$CP" topology apply fleet.yaml --dry-run --exit-code`, 4, "sessions.failover_grace: 1s -> 2s")
	wantAtDesk(t, d, `"$CP" topology apply -c fleet.yaml --dry-run`, 0, `Warning: no node has group "grop-3"; did you mean group-1?`)
	wantAtDesk(t, d, `"$CP" topology apply fleet.yaml --exit-code`, 2, "needs --dry-run")
	wantAtDesk(t, d, `"$CP" topology apply fleet.yaml -c fleet.yaml`, 2, "exclude each other")
	d.Run(t, `"$CP" topology apply fleet.yaml`)
	wantAtDesk(t, d, roundTrip, 0, "already active")
	wantAtDesk(t, d, `"$CP" audit list`, 0, "  sessions.failover_grace: 1s -> 2s")
	wantAtDesk(t, d, `"$CP" topology show -o json`, 0, `"failover_ms": 2000`)
	wantAtDesk(t, d, `echo {} | "$CP" topology apply - --dry-run --exit-code`, 4, "Warning: sessions would fall back to its defaults")

	d.Run(t, `"$CP" dev kill cp-2; "$CP" dev start cp-2`)
	wantAtDesk(t, d, `"$CP" topology apply fleet.yaml --dry-run --exit-code`, 0, "already active")
	if shown := d.Run(t, `"$CP" status --wait; "$CP" cluster status --wait`); strings.Contains(process.Unwrapped(shown), "replica's file") {
		t.Errorf("a warning about the files:\n%s", shown)
	}
}

func TestKeepOfEncryptedSecrets(t *testing.T) {
	t.Parallel()
	replicas := process.FormCluster(t, binaries, 3, encrypted("file", "a"))
	replicas[0].MustOperate(t, "group", "add", "api", secretPrefix+"api")
	shown := replicas[1].MustOperate(t, "topology", "show")
	if strings.Contains(shown, secretPrefix) || !strings.Contains(shown, "secrets of [api]") {
		t.Errorf("shown:\n%s", shown)
	}
	asked := replicas[2]
	asked.MustOperate(t, "topology", "apply", writeConfig(t, shown), "--dry-run", "--exit-code")
	fails(t, asked, 1, []string{`group "new" has no secret to keep`}, "topology", "apply", writeConfig(t, strings.Replace(shown, "file: keep", "new: keep", 1)))
	asked.MustOperate(t, "topology", "apply", writeConfig(t, strings.Replace(shown, "file: keep", "file: keep\n      api: keep", 1)+"limits: {groups: 9}\n"))
	for _, group := range []string{"file", "api"} {
		if ok, code := register(t, asked.Southbound, group, "n", signed(secretPrefix+group, group, "n")); !ok {
			t.Errorf("group %s: %v", group, code)
		}
	}
}

func TestDevWithRegistrationAuth(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	d.Run(t, `echo 'topology: {registration_auth: {type: shared_secret, secrets: {a: "`+secretPrefix+`a"}}}' > auth.yaml`)
	wantAtDesk(t, d, `"$CP" dev --topology auth.yaml`, 1, "the simulated nodes have no secrets")
	dev, _ := d.Dev(t, "--topology auth.yaml --no-fleet --data-dir state")
	d.Run(t, `"$CP" cluster status --wait --timeout 10s`)
	dev.Terminate(t, commandTime)
	wantAtDesk(t, d, `"$CP" dev --data-dir state`, 1, "the simulated nodes have no secrets")
}
