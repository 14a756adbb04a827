package snapshotfile

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/slim-cp/slim-cp/fsm"
)

// ErrWouldBeLost is wrapped by the error for a file that has something which the new snapshot lacks.
var ErrWouldBeLost = errors.New("the file would be lost")

// Update is like Write, but replaces only a file that the new snapshot supersedes: an empty one, a
// snapshot of the same cluster, or the very file that this cluster has restored last. For any other
// file the error wraps ErrWouldBeLost.
func Update(path string, write func(io.Writer) error) (fsm.SnapshotInfo, error) {
	return writeIf(path, write, func(next fsm.SnapshotInfo) error { return checkReplacement(path, next, false) })
}

// UpdateRedacted is Update for a redacted snapshot, which does not supersede a full one.
func UpdateRedacted(path string, write func(io.Writer) error) (fsm.SnapshotInfo, error) {
	return writeIf(path, write, func(next fsm.SnapshotInfo) error { return checkReplacement(path, next, true) })
}

// checkReplacement returns an error unless the snapshot next supersedes the file at path.
func checkReplacement(path string, next fsm.SnapshotInfo, nextIsRedacted bool) error {
	file, err := os.Open(path) //nolint:gosec // The user names the file.
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || info.Size() == 0 {
		return err
	}
	content := func() io.Reader { return io.NewSectionReader(file, 0, info.Size()) }
	switch cluster := fsm.SnapshotClusterID(content()); {
	case cluster == "":
		return fmt.Errorf("%s: %w: it is no snapshot", path, ErrWouldBeLost)
	case cluster != next.ClusterID && !hasDigest(content(), next.RestoredDigest):
		return fmt.Errorf("%s: %w: %w: it is of %q, this cluster is %q", path, ErrWouldBeLost, fsm.ErrOtherCluster, cluster, next.ClusterID)
	case nextIsRedacted && !isRedacted(content()):
		return fmt.Errorf("%s: %w: it is a full snapshot, and the new one is redacted", path, ErrWouldBeLost)
	}
	return nil
}

// hasDigest reports whether content can be read, and has a SHA-256.
func hasDigest(content io.Reader, digest []byte) bool {
	hash := sha256.New()
	_, err := io.Copy(hash, content)
	return err == nil && bytes.Equal(hash.Sum(nil), digest)
}

// isRedacted reports whether a snapshot can be read, and has nothing that redacting would take out. The
// file has no mark that says so.
func isRedacted(content io.Reader) bool {
	snapshot, err := fsm.ReadSnapshot(content)
	if err != nil {
		return false
	}
	before, after := sha256.New(), sha256.New()
	return errors.Join(snapshot.Write(before), snapshot.Redacted().Write(after)) == nil && bytes.Equal(before.Sum(nil), after.Sum(nil))
}
