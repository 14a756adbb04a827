package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/hung"
)

func TestStatusNamesAnAuditFileThatHangs(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	s := serving(t, lone(t, fmt.Sprintf("audit: {denials_file: %q}", path)))
	release := hung.File(t, path)
	s.audit.denials.Info("denied")
	noted := func() bool { return strings.Contains(fmt.Sprint(s.findings()), "the audit file "+path) }
	until(t, "the status names the file", noted)
	release()
	until(t, "the line is written, and the note gone", func() bool {
		text, _ := os.ReadFile(path)
		return strings.Contains(string(text), "denied") && !noted()
	})
}
