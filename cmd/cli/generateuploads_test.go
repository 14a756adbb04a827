package cli

import (
	"os"
	"strings"
	"testing"
)

func uploadSettings(secret string) string {
	return `cluster: {snapshots: {s3: {url: "s3://backups/prod", ca_file: /only/there/ca.pem, ` +
		`access_key_id: "${file:/only/there/id}", secret_access_key: "` + secret + `"}}}`
}

func TestGenerateLeavesTheKeyOfUploadsToTheReplicas(t *testing.T) {
	for cluster, file := range map[string]string{onMachines: "replicas/cp-2/slim-cp.yaml", inPods: "values.yaml"} {
		for _, secret := range []string{"${file:/only/there/secret}", "${env:ONLY_THERE}"} {
			if got := generateWith(t, cluster, uploadSettings(secret)); got.stderr != "" {
				t.Errorf("%s: %s", secret, got.stderr)
			}
			written, _ := os.ReadFile("slim-cluster/" + file)
			wantParts(t, string(written), "s3://backups/prod", secret)
		}
	}
}

func TestGenerateAsksOnlyForAReloadToUpload(t *testing.T) {
	got := generateWith(t, onMachines, uploadSettings("${file:/only/there/secret}"))
	wantParts(t, got.stdout, "systemctl reload slim-cp")
	wantNoParts(t, got.stdout, "systemctl restart")
	wantParts(t, generateWith(t, onMachines, "cluster: {snapshots: {interval: 5m}}").stdout, "systemctl restart slim-cp")
}

func TestGenerateWarnsOfASecretInTheConfigMap(t *testing.T) {
	const secret = "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LXNlY3I="
	for _, test := range []struct{ key, settings string }{
		{"cluster.snapshots.s3.secret_access_key", uploadSettings(secret)},
		{"encryption.keys", "encryption: {keys: [" + secret + "]}"},
		{"topology.registration_auth.secrets.oslo", "topology: {registration_auth: {secrets: {oslo: " + secret + "}}}"},
		{"northbound.auth.users.admin", "northbound: {auth: {type: basic, users: {admin: " + secret + "}}}"},
	} {
		warnings := generateWith(t, inPods, test.settings).stderr
		wantParts(t, warnings, "all-replicas.yaml: "+test.key+": this secret ends up in a ConfigMap")
		wantNoParts(t, warnings, secret)
		wantNoParts(t, generateWith(t, onMachines, test.settings).stderr, "in a ConfigMap")
	}
	const hashed = `northbound: {auth: {type: basic, users: {admin: "$2y$10$CwTycUXWue0Thq9StjUM0uJ8vU1l8QlTe5s3f9e6q6sT1p0G6v5iK"}}}`
	wantNoParts(t, generateWith(t, inPods, hashed).stderr, "in a ConfigMap")
}

func TestGenerateNamesWhatAReplicasFolderLacks(t *testing.T) {
	steps := generateWith(t, onMachines, uploadSettings("${env:ONLY_THERE}")).stdout
	wantParts(t, steps, "'ls -l /only/there/ca.pem'", "'ls -l /only/there/id'", "ONLY_THERE=")
	wantNoParts(t, generateWith(t, onMachines, strings.Replace(uploadSettings("s"), "/only/there/ca.pem", "/etc/slim-cp/cluster-ca.pem", 1)).stdout, "cluster-ca.pem")
}
