package site_test

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/site"
)

func TestOnlyLowLatencyGivesATunnelAndASocket(t *testing.T) {
	for _, name := range []string{"HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"} {
		t.Setenv(name, "")
	}
	for _, wanted := range []bool{false, true} {
		s := example()
		s.Dir, s.LowLatency = "/home/ada/site", wanted
		s.FitToMachine()
		files, err := s.Files()
		if err != nil {
			t.Fatal(err)
		}
		node := string(files["node.yaml"])
		for what, has := range map[string]bool{
			"the sidecar's tunnel": at(t, files["sidecar.yaml"], "tunnel") == true,
			"the node's proxy":     at(t, files["node.yaml"], "services", "slim/0", "controller", "outbound_clients", "proxy", "url") != nil,
			"the socket":           strings.Contains(node, `- endpoint: "unix:///home/ada/site/node.sock"`),
		} {
			if has != wanted {
				t.Errorf("with LowLatency %t, %s is there: %t", wanted, what, has)
			}
		}
		if !strings.Contains(node, s.Listen) {
			t.Errorf("with LowLatency %t, the TCP port is missing:\n%s", wanted, node)
		}
	}
}

func TestSocketUnderTheUnitsIsInTheNodesRuntimeDirectory(t *testing.T) {
	unit, err := os.ReadFile("../../../deploy/systemd/slim-cp-node.service")
	if err != nil {
		t.Fatal(err)
	}
	dir := regexp.MustCompile(`(?m)^RuntimeDirectory=(.*)$`).FindSubmatch(unit)
	if dir == nil {
		t.Fatal("the unit has no RuntimeDirectory")
	}
	s := site.Site{Dir: site.ServiceDir, Service: &site.Account{}, LowLatency: true}
	if got, want := s.SocketEndpoint(), "unix:///run/"+string(dir[1])+"/node.sock"; got != want {
		t.Errorf("the socket is %s, want %s", got, want)
	}
}

// Real nodes and bindings have shown which paths work.
func TestDirectoryThatCannotHoldASocketIsRefused(t *testing.T) {
	longest := "/" + strings.Repeat("d", len(syscall.RawSockaddrUnix{}.Path)-len("//node.sock\x00"))
	for dir, refusal := range map[string]string{
		longest:         "",
		longest + "d":   "shorter directory",
		`/ü/a%20b:"c"\`: "",
		"/my site":      "' '",
		"/site#2":       "'#'",
		"/site?":        "'?'",
		"/<site":        "'<'",
		"/site>":        "'>'",
		"/`site":        "'`'",
		"/a\tsite":      `'\t'`,
		"/a\x7fsite":    `'\x7f'`,
	} {
		s := example()
		s.Dir = dir
		if _, err := s.Files(); err != nil {
			t.Errorf("%q without a socket: %v", dir, err)
		}
		s.LowLatency = true
		if _, err := s.Files(); (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%q with a socket: got %v, want %q", dir, err, refusal)
		}
	}
}
