//go:build deploy

package deploy_test

import (
	"debug/buildinfo"
	"encoding/json"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	version = "1.2.3-rc.1"
	// artifact begins the names of the files for this machine.
	artifact = "slim-cp_" + version + "_linux_" + runtime.GOARCH
)

// makeRelease returns the folder of a release for this machine's platform.
func makeRelease(t *testing.T) string {
	t.Helper()
	dist := t.TempDir()
	run(t, "make", "release", "VERSION=v"+version, "PLATFORMS=linux/"+runtime.GOARCH, "DIST="+dist)
	return filepath.Join(dist, version)
}

func TestReleaseFiles(t *testing.T) {
	release := makeRelease(t)
	base, packagedChart := filepath.Join(release, artifact), "slim-cp-"+version+".tgz"
	wantText(t, run(t, "env", "--chdir", release, "sha256sum", "--check", "--strict", "SHA256SUMS"),
		artifact+".tar.gz: OK", artifact+".deb: OK", artifact+".spdx.json: OK", packagedChart+": OK")
	wantText(t, run(t, "helm", "template", filepath.Join(release, packagedChart), "--set", "networkPolicy.enabled=true,config.topology.registration_auth.type=none"), `image: "slim-cp:`+version+`"`)

	wantText(t, read(t, release, "SHA256SUMS"), "slim-site-"+version+".tgz")
	wantText(t, run(t, "helm", "template", filepath.Join(release, "slim-site-"+version+".tgz"), "--set", "group=a"), `image: "slim-cp:`+version+`"`)

	archive := t.TempDir()
	run(t, "tar", "-xf", base+".tar.gz", "-C", archive, "--strip-components=1")
	wantInstalled(t, archive, "/usr/local", "")
	wantText(t, run(t, archive+"/bin/slim-cp", "version"), version)
	wantText(t, run(t, archive+"/bin/slim-cp", "config", "generate", "--kubernetes", "--image", "slim-cp", "--dir", t.TempDir()),
		archive+"/share/doc/slim-cp/deploy/helm/slim-cp")

	deb := t.TempDir()
	run(t, "dpkg-deb", "--extract", base+".deb", deb)
	wantInstalled(t, deb+"/usr", "/usr", ".gz")
	wantText(t, run(t, "dpkg-deb", "--field", base+".deb", "Version"), "1.2.3~rc.1") // sorts before 1.2.3

	t.Run("dev", func(t *testing.T) { process.TryDev(t, archive+"/bin/slim-cp") })
	t.Run("SBOM", func(t *testing.T) { wantModulesListed(t, base+".spdx.json", archive+"/bin") })
	t.Run("reproducible", func(t *testing.T) {
		again := filepath.Join(makeRelease(t), artifact)
		run(t, "cmp", base+".tar.gz", again+".tar.gz")
		run(t, "cmp", base+".deb", again+".deb")
	})
	t.Run("systemd", func(t *testing.T) { testPackage(t, base+".deb") })
	t.Run("site", func(t *testing.T) { testJoinedSite(t, base+".deb") })
	t.Run("unattended", func(t *testing.T) { testUnattendedSite(t, base+".deb") })
	t.Run("hub", func(t *testing.T) { testHubStepsAside(t, base+".deb") })
}

// The module can be installed by its path, with a git repository of this checkout in the place of a
// published one. Other modules come from this machine's module cache.
func TestReleaseByGoInstall(t *testing.T) {
	const module = "github.com/slim-cp/slim-cp"
	repository, folder := t.TempDir(), t.TempDir()
	run(t, "go", "mod", "download")
	run(t, "bash", "-euo", "pipefail", "-c", `git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$0"
		cd "$0" && git init -q && git add -A && git -c user.name=test -c user.email=test@example.org commit -qm test`, repository)
	run(t, "env", "--chdir", folder, "GOBIN="+folder, "GOMODCACHE="+filepath.Join(folder, "modules"),
		"GOPROXY=file://"+strings.TrimSpace(run(t, "go", "env", "GOMODCACHE"))+"/cache/download", "GONOPROXY="+module, "GOSUMDB=off",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+repository+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module, "GIT_ALLOW_PROTOCOL=file",
		"CGO_ENABLED=0", "GOFLAGS=-modcacherw -trimpath", // as for a release, whose compiled packages it then shares
		"go", "install", module+"/cmd/slim-cp@latest")
	process.TryDev(t, filepath.Join(folder, "slim-cp"))
}

// wantModulesListed compares an SBOM with what the binaries say they contain.
func wantModulesListed(t *testing.T, file, folder string) {
	type module struct{ Name, VersionInfo string }
	var sbom struct{ Packages []module }
	must.Succeed(t, json.Unmarshal([]byte(read(t, file)), &sbom))
	for _, name := range commands(t) {
		info, err := buildinfo.ReadFile(filepath.Join(folder, name))
		must.Succeed(t, err)
		for _, dependency := range info.Deps {
			if !slices.Contains(sbom.Packages, module{dependency.Path, dependency.Version}) {
				t.Errorf("%s contains %s %s, which is not listed", name, dependency.Path, dependency.Version)
			}
		}
	}
}

// startMachine boots a Debian with systemd that has a package as /slim-cp.deb, and returns its shell.
// The flags are those of "docker run".
func startMachine(t *testing.T, deb string, flags ...string) (shell func(script string) string) {
	t.Helper()
	startEngine(t)
	run(t, "docker", "import", strings.TrimSpace(run(t, "scripts/debian-root.sh")), "debian")
	// systemd needs its own control group to be writable, and SYS_ADMIN for the unit's sandbox.
	run(t, slices.Concat([]string{"docker", "run"}, flags, []string{
		"--detach", "--tty", "--name", "machine", "--env", "container=docker", "--cgroupns", "private",
		"--cap-add", "SYS_ADMIN", "--security-opt", "apparmor=unconfined", "--tmpfs", "/run", "--tmpfs", "/run/lock",
		"--volume", deb + ":/slim-cp.deb:ro", "debian", "sh", "-c",
		"mount -o remount,bind,rw /sys/fs/cgroup/systemd || mount -o remount,bind,rw /sys/fs/cgroup; exec /lib/systemd/systemd --unit=basic.target",
	})...)
	waitOutput(t, "active", "docker", "exec", "machine", "systemctl", "is-active", "basic.target")
	return func(script string) string {
		t.Helper()
		return run(t, "docker", "exec", "machine", "sh", "-c", "("+script+") || { journalctl -n 40; exit 1; }")
	}
}

// testPackage installs, runs, upgrades and purges the package on a Debian that systemd runs.
func testPackage(t *testing.T, deb string) {
	shell := startMachine(t, deb)
	const show = "systemctl show slim-cp -p ActiveState -p StatusText"

	wantText(t, shell("dpkg -i /slim-cp.deb && "+show), "ActiveState=inactive")
	wantText(t, shell("systemctl enable --now slim-cp && "+show), "ActiveState=active", "StatusText=serving nodes")
	wantText(t, shell("slim-cp status && ps -o user= -C slim-cp && stat -c '%U %G %a' /etc/slim-cp /var/lib/slim-cp"),
		"\nslim-cp\nroot slim-cp 750\nslim-cp slim-cp 700\n")

	pid := shell("pgrep -x slim-cp")
	shell("echo '# edited' >>/etc/slim-cp/slim-cp.yaml")
	shell("dpkg -i /slim-cp.deb && grep edited /etc/slim-cp/slim-cp.yaml && systemctl reload slim-cp")
	waitOutput(t, "configuration file reloaded", "docker", "exec", "machine", "journalctl", "-u", "slim-cp")
	if shell("pgrep -x slim-cp") != pid {
		t.Error("an upgrade or a reload restarted the replica")
	}

	shell("kill -KILL " + strings.TrimSpace(pid))
	waitOutput(t, "1", "docker", "exec", "machine", "systemctl", "show", "slim-cp", "-p", "NRestarts")
	wantText(t, shell("systemctl restart slim-cp && "+show), "StatusText=serving nodes")

	wantGeneratedFolderServed(t, shell)

	shell("dpkg --purge slim-cp && ! pgrep -x slim-cp && test ! -e /etc/slim-cp && ls /var/lib/slim-cp/*")
}
