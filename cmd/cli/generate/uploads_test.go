package generate_test

import (
	"os"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func uploadSettings(secret string) string {
	return `cluster: {snapshots: {s3: {url: "s3://backups/prod", ca_file: /only/there/ca.pem, ` +
		`access_key_id: "${file:/only/there/id}", secret_access_key: "` + secret + `"}}}`
}

func TestGenerateLeavesTheKeyOfUploadsToTheReplicas(t *testing.T) {
	for cluster, file := range map[string]string{onMachines: "replicas/cp-2/slim-cp.yaml", inPods: "values.yaml"} {
		for _, secret := range []string{"${file:/only/there/secret}", "${env:ONLY_THERE}"} {
			if got := generateWith(t, cluster, uploadSettings(secret)); got.Stderr != "" {
				t.Errorf("%s: %s", secret, got.Stderr)
			}
			written, _ := os.ReadFile("slim-cluster/" + file)
			clitest.WantParts(t, string(written), "s3://backups/prod", secret)
		}
	}
}

func TestGenerateAsksOnlyForAReloadToUpload(t *testing.T) {
	got := generateWith(t, onMachines, uploadSettings("${file:/only/there/secret}"))
	clitest.WantParts(t, got.Stdout, "systemctl reload slim-cp")
	clitest.WantNoParts(t, got.Stdout, "systemctl restart")
	clitest.WantParts(t, generateWith(t, onMachines, "cluster: {snapshots: {interval: 5m}}").Stdout, "systemctl restart slim-cp")
}

func TestGenerateWarnsOfASecretInTheConfigMap(t *testing.T) {
	const secret = "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LXNlY3I="
	for _, test := range []struct{ key, settings string }{
		{"cluster.snapshots.s3.secret_access_key", uploadSettings(secret)},
		{"encryption.keys", "encryption: {keys: [" + secret + "]}"},
		{"topology.registration_auth.secrets.oslo", "topology: {registration_auth: {secrets: {oslo: " + secret + "}}}"},
		{"northbound.auth.users.admin", "northbound: {auth: {type: basic, users: {admin: " + secret + "}}}"},
	} {
		warnings := generateWith(t, inPods, test.settings).Stderr
		clitest.WantParts(t, warnings, "all-replicas.yaml: "+test.key+": this secret ends up in a ConfigMap")
		clitest.WantNoParts(t, warnings, secret)
		clitest.WantNoParts(t, generateWith(t, onMachines, test.settings).Stderr, "in a ConfigMap")
	}
	const hashed = `northbound: {auth: {type: basic, users: {admin: "$2y$10$CwTycUXWue0Thq9StjUM0uJ8vU1l8QlTe5s3f9e6q6sT1p0G6v5iK"}}}`
	clitest.WantNoParts(t, generateWith(t, inPods, hashed).Stderr, "in a ConfigMap")
}

func TestGenerateNamesWhatAReplicasFolderLacks(t *testing.T) {
	steps := generateWith(t, onMachines, uploadSettings("${env:ONLY_THERE}")).Stdout
	clitest.WantParts(t, steps, "'ls -l /only/there/ca.pem'", "'ls -l /only/there/id'", "ONLY_THERE=")
	clitest.WantNoParts(t, generateWith(t, onMachines, strings.Replace(uploadSettings("s"), "/only/there/ca.pem", "/etc/slim-cp/cluster-ca.pem", 1)).Stdout, "cluster-ca.pem")
}
