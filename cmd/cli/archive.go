package cli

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

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

func archiveCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "archive DIRECTORY",
		Short: "Write the scheduled snapshots of a directory to standard output, as a tar archive",
		Long: "Write the scheduled snapshots of a directory to standard output, as a tar archive. " +
			"The states that restores have replaced are among them. " +
			"It asks no control plane. It gets the files out of a container, whose image has no tar.",
		Args: cmdline.NamedArgs("DIRECTORY"),
		RunE: func(command *cobra.Command, args []string) error {
			if output.IsTerminal(command.OutOrStdout()) {
				return exit.UsageErrorf("snapshots are binary and hold secrets, so they are not written to a terminal: redirect the output")
			}
			if err := output.PrepareForSecret(command); err != nil {
				return err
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
	return archiveEntries(w, directory, entries)
}

// archiveEntries writes the snapshots among the listed entries of a directory to a tar archive. It fails
// if it has written none, since an empty archive would pass for a backup.
func archiveEntries(w io.Writer, directory string, entries []fs.DirEntry) error {
	archive, listed, written := tar.NewWriter(w), 0, 0
	for _, entry := range entries {
		if !entry.Type().IsRegular() || !strings.HasSuffix(entry.Name(), ".snapshot") {
			continue
		}
		listed++
		switch err := addFile(archive, filepath.Join(directory, entry.Name())); {
		case err == nil:
			written++
		case !errors.Is(err, fs.ErrNotExist): // Skip only a missing file, which the replica may have pruned since it was listed.
			return err
		}
	}
	if listed == 0 {
		return fmt.Errorf("%s has no *.snapshot file: name the directory of cluster.snapshots.path", directory)
	}
	if written == 0 {
		return fmt.Errorf("the snapshots in %s were pruned before they could be read: try again", directory)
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
