package operator

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
)

func archiveCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "archive DIRECTORY",
		Short: "Write the scheduled snapshots of a directory to standard output, as a tar archive",
		Long: "Write the scheduled snapshots of a directory to standard output, as a tar archive. " +
			"It asks no control plane. It gets the files out of a container, whose image has no tar.",
		Args: namedArgs("DIRECTORY"),
		RunE: func(command *cobra.Command, args []string) error {
			if isTerminal(command.OutOrStdout()) {
				return usageErrorf("snapshots are binary and hold secrets, so they are not written to a terminal: redirect the output")
			}
			return archiveSnapshots(command.OutOrStdout(), args[0])
		},
	}
}

func archiveSnapshots(w io.Writer, directory string) error {
	entries, err := os.ReadDir(directory)
	if err != nil {
		return err
	}
	archive, found := tar.NewWriter(w), false
	for _, entry := range entries {
		if !entry.Type().IsRegular() || !strings.HasSuffix(entry.Name(), ".snapshot") {
			continue
		}
		// The replica may have pruned the file meanwhile.
		if err := addFile(archive, filepath.Join(directory, entry.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		found = true
	}
	if !found {
		return fmt.Errorf("%s has no *.snapshot file: name the directory of cluster.snapshots.path", directory)
	}
	return archive.Close()
}

func addFile(archive *tar.Writer, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: info.Name(), Mode: 0o600, Size: info.Size(), ModTime: info.ModTime()}); err != nil {
		return err
	}
	_, err = io.Copy(archive, file)
	return err
}
