package site

import (
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

const (
	// ServiceDir is where the packaged units read a site's files.
	ServiceDir = "/etc/slim"
	// ServiceUser is the system user that runs the sidecar's unit. The node's unit runs in the group of
	// the same name.
	ServiceUser = "slim-cp-sidecar"

	sidecarUnit, nodeUnit = "slim-cp-sidecar", "slim-cp-node"
	dropInFile            = "low-port.conf"

	nodeProgram = "slim"
	// unitPath is the PATH that systemd gives a unit.
	unitPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

// Account is a user of the system, with its group.
type Account struct{ UID, GID int }

// FitToMachine sets DualStack, Tunnel and Service for a site that will run on this machine.
func (s *Site) FitToMachine() {
	if s.Kubernetes {
		return
	}
	only, _ := os.ReadFile("/proc/sys/net/ipv6/bindv6only") // A kernel without IPv6 lacks the file.
	s.DualStack = string(only) == "0\n"
	s.Tunnel = s.Sidecar != "" && (s.LowLatency || dial.NodeMisreadsProxy())
	if s.Dir != ServiceDir || s.Sidecar == "" || os.Geteuid() != 0 {
		return
	}
	if account, err := user.Lookup(ServiceUser); err == nil {
		uid, _ := strconv.Atoi(account.Uid) // UID and GID are numeric on every system that has a root user.
		gid, _ := strconv.Atoi(account.Gid)
		s.Service = &Account{UID: uid, GID: gid}
	}
}

// MissingNodeProgramPath checks that the node's executable can be found. If not, it returns words for a
// warning that name the PATH that was searched. It returns "" if the executable is found or not needed.
func (s Site) MissingNodeProgramPath() string {
	if s.Service == nil {
		if _, err := exec.LookPath(nodeProgram); err == nil || s.Kubernetes {
			return ""
		}
		return "the PATH"
	}
	for _, dir := range filepath.SplitList(unitPath) {
		if _, err := exec.LookPath(filepath.Join(dir, nodeProgram)); err == nil {
			return ""
		}
	}
	return "the PATH of its unit"
}

// ServiceCommands returns the shell commands that start the site under systemd.
func (s Site) ServiceCommands() []string { return s.unitCommands("systemctl enable --now " + units) }

// ServiceRestartCommands returns those that restart it with new files.
func (s Site) ServiceRestartCommands() []string { return s.unitCommands("systemctl restart " + units) }

const units = sidecarUnit + " " + nodeUnit

func (s Site) unitCommands(start string) []string {
	if !s.HasPrivilegedPort() {
		return []string{start}
	}
	listener := sidecarUnit
	if s.CertFile != "" {
		listener = nodeUnit
	}
	return []string{
		shell.Command("install -D -m 644 -t /etc/systemd/system/%s.service.d %s/%s", listener, ServiceDir, dropInFile),
		"systemctl daemon-reload", start,
	}
}
