//go:build deploy

package deploy_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
)

// rclonePage has the steps for the files in deploy/backup. Its path begins in docs.
const rclonePage = "../deploy/backup/README.md"

// The unit's command runs as a plain process, and folders stand in for the machine's paths.
func TestBackupWithSystemd(t *testing.T) {
	folder := backupWorkstation(t)
	unit := read(t, root, "deploy/backup/slim-cp-backup.service")
	command := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(unit)[1]
	environment := regexp.MustCompile(`(?m)^Environment=(.*)$`).FindStringSubmatch(unit)[1]
	standIns := environment + `
mkdir -p /etc/slim-cp /etc/systemd/system
cp ~/.config/rclone/slim-cp.conf /etc/slim-cp/rclone.conf
chown() { :; }
systemctl() {
  # systemd looks for programs only in the system's folders.
  sed -i "s|^ExecStart=rclone|ExecStart=$(command -v rclone)|" /etc/systemd/system/*.service
  systemd-analyze verify --recursive-errors=no "/etc/systemd/system/${!#}"
  if [ "$1" = start ]; then ` + command + `; fi
}
`
	paths := strings.NewReplacer("/etc/", "./etc/", "/var/", "./var/", "/usr/share/doc/slim-cp", "..", "%H", "cp-1")
	const uploadAfterDamage = "damage_snapshots\nsystemctl start slim-cp-backup.service\n"
	wantRestoreFromS3(t, folder, paths.Replace(standIns+backupStep(t, "Upload with systemd")+uploadAfterDamage))
}

// A real API server takes the page's commands. It has no kubelet, so the Job's containers run as plain processes.
func TestBackupInKubernetes(t *testing.T) {
	folder := backupWorkstation(t)
	api, shell := startKubernetesFor(t, folder)
	for _, block := range page.Section(t, rclonePage, "Upload in Kubernetes") {
		shell(block.Text)
	}

	pod := at(parseObjects(t, shell("kubectl get job first-backup --namespace slim -o yaml")), "Job/first-backup spec template spec")
	credentials := secretFiles(t, api, field(pod, "volumes credentials secret secretName"))

	mounts := strings.NewReplacer(
		field(pod, "initContainers save volumeMounts credentials mountPath"), credentials,
		field(pod, "initContainers save volumeMounts scratch mountPath"), t.TempDir(),
	)
	var job strings.Builder
	for _, each := range append(items(pod, "initContainers"), items(pod, "containers")...) {
		for _, word := range items(each, "command") {
			fmt.Fprintf(&job, "'%s' ", word)
		}
		job.WriteString("\n")
	}
	wantRestoreFromS3(t, folder, mounts.Replace(job.String()))
}

// startKubernetesFor starts an API server with the namespace slim. shell runs a script against it, in a generated directory.
func startKubernetesFor(t *testing.T, folder string) (api apiServer, shell func(script string) string) {
	t.Helper()
	api = startAPIServer(t)
	must.Succeed(t, api.call(http.MethodPost, "/api/v1/namespaces", "metadata: {name: slim, labels: {pod-security.kubernetes.io/warn: restricted}}"))
	kubectl := fmt.Sprintf("export KUBECONFIG=%q\nkubectl() { command kubectl --warnings-as-errors \"$@\"; }\n", api.kubeconfig)
	return api, func(script string) string {
		return run(t, "bash", "-euo", "pipefail", "-c", enter(folder)+kubectl+script)
	}
}

// secretFiles returns a folder with the files of a Secret in the namespace slim, as a kubelet would mount them.
func secretFiles(t *testing.T, api apiServer, name string) (folder string) {
	t.Helper()
	secret, err := api.ask(http.MethodGet, "/api/v1/namespaces/slim/secrets/"+name, "")
	must.Succeed(t, err)
	folder = t.TempDir()
	files, _ := at(secret, "data").(map[string]any)
	for file, encoded := range files {
		content, err := base64.StdEncoding.DecodeString(fmt.Sprint(encoded))
		must.Succeed(t, err)
		write(t, folder, file, string(content))
	}
	return folder
}

// backupWorkstation returns a generated directory in a checkout. It is also the home, with the page's file for rclone.
func backupWorkstation(t *testing.T) string {
	t.Helper()
	checkout := t.TempDir()
	must.Succeed(t, os.CopyFS(checkout+"/deploy/backup", os.DirFS(root+"/deploy/backup")))
	folder := filepath.Join(checkout, "slim-cluster")
	run(t, binaries.Path("slim-cp"), "config", "generate", "--kubernetes", "--image", "slim-cp:1", "--dir", folder)
	must.Succeed(t, os.MkdirAll(folder+"/.config/rclone", 0o700))
	write(t, folder, ".config/rclone/slim-cp.conf", backupStep(t, "Configure rclone"))
	return folder
}

// enter begins a script that runs in the folder of backupWorkstation.
func enter(folder string) string {
	return fmt.Sprintf("cd %q\nexport HOME=$PWD XDG_CONFIG_HOME=$PWD/.config PATH=%q:$PATH\n", folder, binaries)
}

func backupStep(t *testing.T, heading string) string {
	t.Helper()
	return page.Section(t, rclonePage, heading)[0].Text
}

func bash(script string) page.Block { return page.Block{Language: "bash", Text: script + "\n"} }

// startStorage returns the first block of a test with a real S3 server, in a generated directory.
//
// Such tests must not run in parallel. SeaweedFS names its Unix sockets in /tmp after its ports, so two
// servers would reach each other's parts although each has a network namespace of its own.
func startStorage(t *testing.T, folder string) page.Block {
	t.Helper()
	return bash(enter(folder) + read(t, "testdata/backup-storage.sh"))
}

// rehearsal returns the blocks that restore a snapshot with some secrets into a scratch replica.
func rehearsal(t *testing.T, snapshot string, secrets int) []page.Block {
	t.Helper()
	blocks := page.Section(t, "backup.md", "Rehearse a restore")
	return []page.Block{
		blocks[0],
		bash("(" + blocks[1].Text + ") > rehearsal.log 2>&1 & disown"),
		bash(strings.ReplaceAll(blocks[2].Text, "state.snapshot", snapshot)),
		{Heading: "The rehearsal", Language: "text", Text: fmt.Sprintf("Restored %s…\n…secrets: %d\n…berlin…\n", snapshot, secrets)},
	}
}

// wantRestoreFromS3 runs the upload beside a replica and a real S3 server. Then the replica loses its disk,
// and the page's commands must bring its state back from the bucket.
func wantRestoreFromS3(t *testing.T, folder, upload string) {
	t.Helper()
	page.Paste(t, "", append([]page.Block{
		startStorage(t, folder),
		bash(read(t, "testdata/backup-machine.sh")),
		bash(upload),
		bash("lose_replica"),
		bash(backupStep(t, "Download a snapshot")),
		bash("prints 600 stat -c %a state.snapshot"),
	}, rehearsal(t, "state.snapshot", 1)...))
}
