//go:build deploy

package deploy_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
)

const (
	bucketPath = "s3://my-bucket/prod"
	// shortInterval is the only setting that the tests add to the page's.
	shortInterval = "cluster:\n  snapshots:\n    interval: 2s\n"
)

// Three replicas run as plain processes. The pages' commands give them a key that may only write.
func TestBackupUploadsOnMachines(t *testing.T) {
	folder := generateWithShortInterval(t, "cp-1.example.org", "cp-2.example.org", "cp-3.example.org")
	write(t, folder, clusterfiles.SettingsFile, uploadSettings(t))
	page.Paste(t, "", slices.Concat(
		[]page.Block{startStorage(t, folder), bash(read(t, "testdata/backup-cluster.sh"))},
		onMachines(t, "backup.md", "Upload with systemd"),
		[]page.Block{bash(`await status_has 1 "last upload to ` + bucketPath + `: [0-9]*s ago"`)},
		onMachines(t, "backup.md", "Find a snapshot in the bucket"),
		[]page.Block{bash(writeOnlyKey), bash(killedLeader), bash(hangingStorage)},
		newKeySteps(t),
		rehearsal(t, bucketPath, 3),
		[]page.Block{bash(undoneRestore), bash(lossOfAllDisks)},
		[]page.Block{bash(strings.ReplaceAll(page.Section(t, "backup.md", "Rebuild a lost cluster")[0].Text, "state.snapshot", `"$before_loss"`))},
		[]page.Block{bash(`prints "secrets: 3" slim-cp snapshot save rebuilt.snapshot`)},
	))
}

const writeOnlyKey = `
AWS_ACCESS_KEY_ID=FIRST_ID AWS_SECRET_ACCESS_KEY=FIRST_SECRET refuses Denied slim-cp snapshot list s3://my-bucket/prod`

const killedLeader = `
leader=$(slim-cp cluster status | sed -n 's/^leader: \(cp-.\).*/\1/p')
machine=$leader systemctl kill
await add_group paris
await newest_has "secrets: 2"
machine=$leader systemctl start
slim-cp cluster status --wait`

const hangingStorage = `
kill -STOP "$storage"
await status_has 3 "cannot upload"
add_group rome
kill -CONT "$storage"
await status_has 0 "cannot upload"
await newest_has "secrets: 3"`

// newKeySteps rotates the key twice. The storage does not know the first new key, and its refusal shows
// that the replicas use it.
func newKeySteps(t *testing.T) []page.Block {
	t.Helper()
	rotation := onMachines(t, "rotate.md", "A new key on machines")
	copyKey, reload := rotation[0], rotation[1]
	return []page.Block{
		bash("use_key UNKNOWN"), copyKey,
		bash(`await prints "cluster.snapshots.s3 has changed in the configuration file: send SIGHUP" slim-cp cluster status`),
		bash(`status_has 0 "cannot upload"`), reload,
		bash(`await status_has 3 "cannot upload.*InvalidAccessKeyId"`), bash(noKeyInSight),
		bash("use_key SECOND"), copyKey, reload,
		bash(`await status_has 0 "cannot upload\|SIGHUP"`), bash(noKeyInSight),
	}
}

const noKeyInSight = `
rm -f bundle.tar.gz
slim-cp debug bundle bundle.tar.gz
tar -xzOf bundle.tar.gz > bundle
grep -aq s3://my-bucket/prod bundle
slim-cp cluster status -o json > status.json
refuses "" grep -alE '(FIRST|UNKNOWN|SECOND)_(ID|SECRET)' bundle status.json cp-?.log`

// undoneRestore restores an old state twice, which takes a later setting and keeps the later secrets.
// The leader's file undoes the first restore, and its upload the second.
const undoneRestore = `
oldest=$(slim-cp snapshot list -o name s3://my-bucket/prod | sed -n 1p)
slim-cp topology show | sed 's/departure_grace: .*/departure_grace: 17m/' > later.yaml
slim-cp topology apply later.yaml
for place in '/[^ ]*/saved/before-restore-[^ ]*\.snapshot' 's3://[^ ]*\.before-restore\.snapshot'; do
  prints "secrets: 3" slim-cp snapshot restore "$oldest"
  replaced=$(grep -o "$place" <<< "$output")
  await slim-cp snapshot inspect "$replaced"
  slim-cp cluster status --wait
  refuses "" sh -c 'slim-cp topology show | grep 17m'
  prints "secrets: 3" slim-cp snapshot restore "$replaced"
  slim-cp cluster status --wait
  prints 17m slim-cp topology show
done
prints before-restore- sh -c 'for saved in machines/*/var/lib/slim-cp/saved; do slim-cp snapshot archive $saved | tar -t; done'
await newest_has "secrets: 3"`

// lossOfAllDisks waits until the new cluster has uploaded its empty state, and finds the old state in the refusal.
const lossOfAllDisks = `
on_each_replica systemctl kill
rm -r machines/*/var
newest_has "secrets: 3"
on_each_replica systemctl start
await refuses "2 clusters" slim-cp snapshot inspect s3://my-bucket/prod
refuses "secrets: 0" slim-cp snapshot restore --force s3://my-bucket/prod
before_loss=$(grep -B2 "secrets: 3" <<< "$output" | grep '^s3://')
refuses force slim-cp snapshot restore "$before_loss"`

// A real API server takes the pages' commands and the chart. It has no kubelet, so the pod runs as a plain process.
func TestBackupUploadsInKubernetes(t *testing.T) {
	folder := generateWithShortInterval(t, "--kubernetes", "--image", "slim-cp:1", "--replicas", "1")
	write(t, folder, clusterfiles.SettingsFile, uploadSettings(t))
	chartPath, err := filepath.Abs(filepath.Join(root, chart))
	must.Succeed(t, err)
	api, shell := startKubernetesFor(t, folder)
	useKey := func(name string) {
		write(t, folder, "s3-id.secret", name+"_ID\n")
		write(t, folder, "s3-key.secret", name+"_SECRET\n")
	}
	useKey("UNKNOWN")
	shell(page.Section(t, "backup.md", "Upload in Kubernetes")[0].Text)
	shell("kubectl apply --server-side --namespace slim -f secret.yaml")
	shell(fmt.Sprintf("helm upgrade --install slim-cp %q --namespace slim --values values.yaml --values own-values.yaml", chartPath))
	useKey("SECOND")
	shell(page.Section(t, "rotate.md", "A new key in pods")[0].Text)

	release := parseObjects(t, shell("helm get manifest slim-cp --namespace slim"))
	page.Paste(t, "", []page.Block{
		startStorage(t, folder),
		bash(podAsProcess(t, api, release)),
		bash(`await prints "last upload to ` + bucketPath + `: 2" slim-cp cluster status`),
		page.Section(t, "backup.md", "Find a snapshot in the bucket")[0],
	})
}

// podAsProcess returns a script that starts the first pod of a release. Folders stand in for its volumes.
func podAsProcess(t *testing.T, api apiServer, release objects) (script string) {
	t.Helper()
	var paths []string
	for _, mount := range items(release, container+" volumeMounts") {
		folder := t.TempDir()
		if secret := field(release, podSpec+" volumes "+field(mount, "name")+" secret secretName"); secret != none {
			folder = secretFiles(t, api, secret)
		}
		paths = append(paths, field(mount, "mountPath")+"/", folder+"/")
	}
	mounts := strings.NewReplacer(paths...)
	for name, value := range release.environment("slim-control-0", "127.0.0.1") {
		script += fmt.Sprintf("export %s=%q\n", name, mounts.Replace(value))
	}
	file := write(t, t.TempDir(), "slim-cp.yaml", mounts.Replace(release.configFile("slim-control-0")))
	return script + fmt.Sprintf("slim-cp serve --config %q > pod.log 2>&1 & disown", file)
}

func TestChartWarnsOfAKeyForUploadsInItsConfigMap(t *testing.T) {
	t.Parallel()
	settings := "config:\n  " + strings.ReplaceAll(uploadSettings(t), "\n", "\n  ")
	for values, warns := range map[string]bool{
		settings: false,
		strings.Replace(settings, "${file:/etc/slim-cp-s3/s3-key.secret}", "literal", 1): true,
	} {
		notes := run(t, "helm", "install", "cp", chart, callers, "--dry-run=client", "--values", write(t, t.TempDir(), "values.yaml", values))
		if got := strings.Contains(notes, "secret_access_key is in a ConfigMap"); got != warns {
			t.Errorf("warning: %v, with\n%s", got, values)
		}
	}
}

// generateWithShortInterval returns a generated directory that has no uploads yet.
func generateWithShortInterval(t *testing.T, arguments ...string) (folder string) {
	t.Helper()
	folder = filepath.Join(t.TempDir(), "slim-cluster")
	must.Succeed(t, os.Mkdir(folder, 0o700))
	write(t, folder, clusterfiles.SettingsFile, shortInterval)
	run(t, append([]string{binaries.Path("slim-cp"), "config", "generate", "--dir", folder}, arguments...)...)
	return folder
}

// uploadSettings returns the page's all-replicas.yaml, with the short interval.
func uploadSettings(t *testing.T) string {
	t.Helper()
	return strings.Replace(page.Section(t, "backup.md", "Upload snapshots to S3 storage")[0].Text, "cluster:\n  snapshots:\n", shortInterval, 1)
}

// onMachines returns the blocks under a heading. Those for each replica run in a loop, on the folders of backup-cluster.sh.
func onMachines(t *testing.T, name, heading string) []page.Block {
	t.Helper()
	blocks := page.Section(t, name, heading)
	for i, block := range blocks {
		if strings.HasPrefix(block.Text, "# on each replica\n") {
			blocks[i] = bash("step() {\n" + strings.ReplaceAll(block.Text, "/etc/", "machines/$machine/etc/") + "}\non_each_replica step")
		}
	}
	return blocks
}

// The interval is the default, so the secret is in the bucket only because an operator has set it. CI runs this test.
func TestBackupRebuildsFromTheBucketAndTheKey(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "slim-cluster")
	run(t, binaries.Path("slim-cp"), "config", "generate", "--dir", folder, "cp-1.example.org", "cp-2.example.org", "cp-3.example.org")
	write(t, folder, clusterfiles.SettingsFile, page.Section(t, "backup.md", "Upload snapshots to S3 storage")[0].Text)
	rebuild := page.Section(t, "backup.md", "Rebuild from the bucket and the key")
	page.Paste(t, "", slices.Concat(
		[]page.Block{startStorage(t, folder), bash(read(t, "testdata/backup-cluster.sh")), bash(keepVersions)},
		onMachines(t, "backup.md", "Upload with systemd"),
		[]page.Block{bash(`await status_has 1 "last upload to ` + bucketPath + `: [0-9]*s ago"`)},
		onMachines(t, "backup.md", "Find a snapshot in the bucket"),
		[]page.Block{bash(lossOfAllButTheKey), rebuild[0], bash("start_new_machines"), rebuild[1], bash(afterTheRebuild)},
	))
}

const keepVersions = `
rclone backend versioning "$owner:my-bucket" Enabled`

const lossOfAllButTheKey = `
add_group paris
await newest_has "secrets: 2"
on_each_replica systemctl kill
unset SLIM_CP_CONTEXT SLIM_CP_CONTEXTS_FILE
mkdir left && cp key-1 left/ && cd left`

// afterTheRebuild also deletes all objects, and reads a version of one.
const afterTheRebuild = `
prints "secrets: 2" slim-cp snapshot save rebuilt.snapshot
rclone delete "$owner:my-bucket"
refuses "no replica has uploaded" slim-cp snapshot inspect s3://my-bucket/prod
prints "secrets: 2" slim-cp snapshot inspect "$(slim-cp snapshot list --versions -o name s3://my-bucket/prod | tail -n 1)"`
