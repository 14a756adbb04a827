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

	"github.com/slim-cp/slim-cp/test/page"
)

// The unit's command runs as a plain process, and folders stand in for the machine's paths.
func TestBackupWithSystemd(t *testing.T) {
	folder := backupWorkstation(t)
	unit := read(t, root, "deploy/backup/slim-cp-backup.service")
	command := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(unit)[1]
	standIns := `
mkdir -p /etc/slim-cp /etc/systemd/system
cp ~/.config/rclone/rclone.conf /etc/slim-cp
chown() { :; }
systemctl() {
  # systemd looks for programs only in the system's folders.
  sed -i "s|^ExecStart=rclone|ExecStart=$(command -v rclone)|" /etc/systemd/system/*.service
  systemd-analyze verify --recursive-errors=no "/etc/systemd/system/${!#}"
  if [ "$1" = start ]; then ` + command + `; fi
}
`
	paths := strings.NewReplacer("/etc/", "./etc/", "/var/", "./var/", "/usr/share/doc/slim-cp", "..", "%H", "cp-1")
	wantRestoreFromS3(t, folder, paths.Replace(standIns+backupStep(t, "Upload with systemd")))
}

// A real API server takes the page's commands. It has no kubelet, so the Job's containers run as plain processes.
func TestBackupInKubernetes(t *testing.T) {
	folder, api := backupWorkstation(t), startAPIServer(t)
	check(t, api.call(http.MethodPost, "/api/v1/namespaces", "metadata: {name: slim, labels: {pod-security.kubernetes.io/warn: restricted}}"))
	shell := func(script string) string {
		kubectl := fmt.Sprintf("kubectl() { command kubectl --kubeconfig %q --warnings-as-errors \"$@\"; }\n", api.kubeconfig)
		return run(t, "bash", "-euo", "pipefail", "-c", enter(folder)+kubectl+script)
	}
	for _, block := range page.Section(t, "backup.md", "Upload in Kubernetes") {
		shell(block.Text)
	}

	pod := at(parseObjects(t, shell("kubectl get job first-backup --namespace slim -o yaml")), "Job/first-backup spec template spec")
	secret, err := api.ask(http.MethodGet, "/api/v1/namespaces/slim/secrets/"+field(pod, "volumes credentials secret secretName"), "")
	check(t, err)
	credentials := t.TempDir()
	files, _ := at(secret, "data").(map[string]any)
	for name, encoded := range files {
		content, err := base64.StdEncoding.DecodeString(fmt.Sprint(encoded))
		check(t, err)
		write(t, credentials, name, string(content))
	}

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

// backupWorkstation returns a generated directory in a checkout. It is also the home, with the page's rclone.conf.
func backupWorkstation(t *testing.T) string {
	t.Helper()
	checkout := t.TempDir()
	check(t, os.CopyFS(checkout+"/deploy/backup", os.DirFS(root+"/deploy/backup")))
	folder := filepath.Join(checkout, "slim-cluster")
	run(t, binaries.Path("slim-cp"), "config", "generate", "--kubernetes", "--image", "slim-cp:1", "--dir", folder)
	check(t, os.MkdirAll(folder+"/.config/rclone", 0o700))
	write(t, folder, ".config/rclone/rclone.conf", backupStep(t, "Copy snapshots to S3 object storage"))
	return folder
}

// enter begins a script that runs in the folder of backupWorkstation.
func enter(folder string) string {
	return fmt.Sprintf("cd %q\nexport HOME=$PWD XDG_CONFIG_HOME=$PWD/.config PATH=%q:$PATH\n", folder, binaries)
}

func backupStep(t *testing.T, heading string) string {
	t.Helper()
	return page.Section(t, "backup.md", heading)[0].Text
}

// wantRestoreFromS3 runs the upload beside a replica and a real S3 server. Then the replica loses its disk,
// and the page's commands must bring its state back from the bucket.
//
// Its callers must not run in parallel. SeaweedFS names its Unix sockets in /tmp after its ports, so two
// servers would reach each other's parts although each has a network namespace of its own.
func wantRestoreFromS3(t *testing.T, folder, upload string) {
	t.Helper()
	bash := func(script string) page.Block { return page.Block{Language: "bash", Text: script + "\n"} }
	rehearsal := page.Section(t, "backup.md", "Rehearse a restore")
	page.Paste(t, "", []page.Block{
		bash(enter(folder) + read(t, "testdata/backup-machine.sh")),
		bash(upload),
		bash("lose_replica"),
		bash(backupStep(t, "Download a snapshot")),
		rehearsal[0],
		bash("(" + rehearsal[1].Text + ") > rehearsal.log 2>&1 & disown"),
		rehearsal[2],
		{Heading: "The restore", Language: "text", Text: "Restored state.snapshot…\n…secrets: 1\n…berlin…\n"},
	})
}
