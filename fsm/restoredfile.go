package fsm

import (
	"encoding/hex"
	"strings"
)

// The audit history says which file a cluster has restored. A rebuilt cluster has another id than its
// snapshot, so nothing else shows that it has all of that file.
const (
	// RestoreAction is the action of a restore in the audit history.
	RestoreAction = "restore snapshot"
	// RestoredDigestKey is the last key in the subject of a restore. Its value is the file's SHA-256, in hex.
	RestoredDigestKey = "sha256"
)

// restoredDigest returns the SHA-256 of the file that was restored last, or nil if the history lacks it.
func (t *tables) restoredDigest() []byte {
	for change := range t.NewestChanges() {
		if change.Action != RestoreAction {
			continue
		}
		_, value, _ := strings.CutLast(change.Subject, " "+RestoredDigestKey+"=")
		if digest, err := hex.DecodeString(value); err == nil && len(digest) > 0 {
			return digest
		}
		break
	}
	return nil
}
