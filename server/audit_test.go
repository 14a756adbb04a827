package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestUnwritableAuditFileIsReportedOnce(t *testing.T) {
	folder, log := t.TempDir(), &lockedBuffer{}
	path := filepath.Join(folder, "audit.log")
	options := lone(t, fmt.Sprintf("audit: {denials_file: %q}", path))
	options.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
	s := serving(t, options)
	if err := os.RemoveAll(folder); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		s.audit.denials.Info("denied")
	}
	until(t, "the lines are dropped", func() bool { return s.audit.droppedLineCount() == 3 })
	if said := log.String(); strings.Count(said, "[ERROR]") != 1 || !strings.Contains(said, path) || !strings.Contains(said, "no such file") {
		t.Errorf("log:\n%s", said)
	}
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	s.audit.denials.Info("denied")
	until(t, "the log says that it works", func() bool { return strings.Contains(log.String(), "written again") })
}

func TestAuditToStandardOutput(t *testing.T) {
	stdout := &lockedBuffer{}
	options := lone(t, "audit: {changes_file: /dev/stdout, denials_file: /dev/stdout}")
	options.Stdout = stdout
	serving(t, options)
	until(t, "the file's fleet configuration is audited", func() bool { return strings.Contains(stdout.String(), "apply fleet configuration") })
}
