//go:build disks

package disks_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/disks/internal/mounts"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	seed        = flag.Uint64("disks.seed", 0, "the seed of the search; 0: a new one")
	damages     = flag.Int("disks.damages", 300, "how many damages the search makes")
	cuts        = flag.Int("disks.cuts", 200, "how many cuts of the power the search makes")
	volumeCases = flag.Int("disks.volumes", 40, "how many volumes the search mounts late or swaps")
	repairCases = flag.Int("disks.repairs", 40, "how many repairs the search disturbs with a second fault")
	hangCases   = flag.Int("disks.hangs", 40, "how many files the search makes hang")
	deviceCases = flag.Int("disks.devices", 12, "how many bits the search flips on loop devices")
	only        = flag.String("disks.case", "", "run only the cases whose whole name matches this regular expression")
	cutCall     = flag.Int("disks.call", 0, "cut the power at this call of a step, and not at a drawn one")
	folder      = flag.String("disks.binaries", "", "test the slim-cp in this folder, and build none")
	lanes       = flag.Int("disks.parallel", 12, "how many cases run side by side")
	patience    = flag.Duration("disks.patience", time.Minute, "the bound of each wait")
)

// binaries is set once, before any test runs.
var binaries process.Binaries

// errNoMounts says why this process cannot mount, or is nil. It is set once, before any test runs.
var errNoMounts error

// summary is printed last, since the list of hundreds of cases would bury it.
var summary strings.Builder

func TestMain(m *testing.M) {
	flag.Parse()
	errNoMounts = mounts.Isolate()
	var err error
	if *folder == "" {
		binaries, err = process.Build()
	} else if binaries = process.Binaries(*folder); !filepath.IsAbs(*folder) {
		err = fmt.Errorf("-disks.binaries %s: the path must be absolute", *folder)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	fmt.Print(summary.String())
	os.Exit(code)
}
