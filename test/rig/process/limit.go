package process

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// limitScript starts slim-cp. A replica or a sidecar first enters a control group of its own, with a limit of memory.
const limitScript = `#!/bin/sh -e
if [ "$1" = serve ] || [ "$1" = sidecar ]; then
  group='%s'$$
  mkdir "$group"
  echo %d >"$group/%s"
  echo $$ >"$group/cgroup.procs"
fi
exec '%s' "$@"
`

// LimitedTo returns binaries whose replicas and sidecars each run under a limit of memory. It needs Linux and root.
func (b Binaries) LimitedTo(tb testing.TB, mebibytes int) Binaries {
	tb.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		tb.Fatal(err)
	}
	parent, file := "/sys/fs/cgroup", "memory.max"
	if version1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); version1 != nil {
		parent, file = "/sys/fs/cgroup/memory"+string(version1[1]), "memory.limit_in_bytes"
	}
	prefix, folder := fmt.Sprintf("%s/slim-cp-test-%d-", parent, os.Getpid()), tb.TempDir()
	tb.Cleanup(func() {
		groups, _ := filepath.Glob(prefix + "*")
		for _, group := range groups {
			_ = os.Remove(group) // A group that another test still uses refuses.
		}
	})
	script := fmt.Sprintf(limitScript, prefix, mebibytes<<20, file, b.Path("slim-cp"))
	if err := os.WriteFile(filepath.Join(folder, "slim-cp"), []byte(script), 0o700); err != nil { //nolint:gosec // It is a program.
		tb.Fatal(err)
	}
	return Binaries(folder)
}
