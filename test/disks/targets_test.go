//go:build disks

package disks_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
)

// target is a class of files in a data directory.
type target struct {
	name string
	// choose returns one of them, as a path within the directory.
	choose func(random *rand.Rand, dataDir string) string
}

var (
	logFile        = fixedTarget(logName, logName)
	snapshotFolder = fixedTarget("the folder of snapshots", snapshotsName)
	dataDirectory  = fixedTarget("the whole directory", ".")
	snapshotMeta   = inNewestSnapshot("meta.json")
	snapshotState  = inNewestSnapshot("state.bin")

	// smallFile and anySnapshotFile list the directory, so they include files that a later version adds.
	smallFile = target{"a small file", func(random *rand.Rand, dataDir string) string {
		return pickFile(random, dataDir, ".")
	}}
	anySnapshotFile = target{"any file of a snapshot", func(random *rand.Rand, dataDir string) string {
		return pickFile(random, dataDir, filepath.Join(snapshotsName, pick(random, snapshotsIn(dataDir)...)))
	}}
)

func fixedTarget(name, path string) target {
	return target{name, func(*rand.Rand, string) string { return path }}
}

func inNewestSnapshot(file string) target {
	return target{file, func(_ *rand.Rand, dataDir string) string {
		snapshots := snapshotsIn(dataDir)
		return filepath.Join(snapshotsName, snapshots[len(snapshots)-1], file)
	}}
}

// pickFile returns a file of a folder that is not empty, not temporary, and not the log.
func pickFile(random *rand.Rand, dataDir, folder string) string {
	entries, _ := os.ReadDir(filepath.Join(dataDir, folder)) // The folder belongs to the image, so it has files.
	var files []string
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && info.Mode().IsRegular() && info.Size() > 0 && !isLog(entry) && filepath.Ext(entry.Name()) != ".tmp" {
			files = append(files, filepath.Join(folder, entry.Name()))
		}
	}
	return pick(random, files...)
}
