package input_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/test/rig/hung"
)

func TestReadGivesUpOnAFileThatHangs(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "cp.pem")
	hung.File(t, path)
	_, err := input.Read(t.Context(), path, input.Keys)
	if err == nil || !strings.Contains(err.Error(), path+": the file system does not answer") {
		t.Errorf("the read ended with %v", err)
	}
}
