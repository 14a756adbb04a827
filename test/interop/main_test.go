//go:build interop

package interop_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// binaries is set once, before any test runs.
var binaries process.Binaries

func TestMain(m *testing.M) {
	if err := prepare(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// prepare builds what is tested, and looks for what comes from elsewhere.
func prepare() (err error) {
	flag.Parse()
	for release := range strings.SplitSeq(*releases, ",") {
		place, ok := map[string]string{"2": python(2), "3": python(3)}[release]
		if !ok {
			return fmt.Errorf("-releases %q: want 2, 3 or 2,3", *releases)
		}
		if _, err := os.Stat(place); err != nil && *slimProgram == "" && *slimPython == "" {
			return fmt.Errorf("%w: run \"make interop\", which installs it", err)
		}
	}
	binaries, err = process.Build()
	return err
}
