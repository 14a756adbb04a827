//go:build deploy

package deploy_test

import (
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/page"
)

// wantGeneratedFolderServed follows the guide on a machine with systemd, for a cluster of one.
func wantGeneratedFolderServed(t *testing.T, shell func(string) string) {
	t.Helper()
	step := func(heading string) string { return page.Section(t, "deploy.md", heading)[0].Text }
	shell("systemctl stop slim-cp && rm -r /var/lib/slim-cp")
	shell("slim-cp config generate localhost --dir /root/files && cp /root/files/replicas/localhost/* /etc/slim-cp/")
	shell(step("3. Start the replicas"))
	shell("cd /root/files && " + step("4. Connect") + "slim-cp topology apply fleet.yaml")
	shell("slim-cp config generate --renew --dir /root/files && cp /root/files/replicas/localhost/* /etc/slim-cp/")
	wantText(t, shell("systemctl restart slim-cp && systemctl show slim-cp -p StatusText"), "serving nodes")
	shell("rm /etc/slim-cp/*.pem /etc/slim-cp/*.key /etc/slim-cp/key-1") // A purge leaves what is not the package's.
}
