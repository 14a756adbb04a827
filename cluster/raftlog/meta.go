package raftlog

import (
	"errors"
	"os"
)

// metaPages has the used bytes of bbolt's two meta pages. Each commit changes one of them, so they tell
// whether a commit has taken effect, and whether somebody else has written the file.
type metaPages [2][pageHeaderBytes + metaBytes]byte

// secondOffset returns where the second meta page begins: at the page size, which the first one has.
func (m *metaPages) secondOffset() int64 { return int64(native.Uint32(m[0][pageHeaderBytes+8:])) }

func readMetaPages(file *os.File) (meta metaPages, err error) {
	if _, err = file.ReadAt(meta[0][:], 0); err == nil {
		_, err = file.ReadAt(meta[1][:], meta.secondOffset())
	}
	return meta, err
}

// rewriteMetaPages writes the meta pages of a closed log file again, and syncs the file. The last
// process may have ended before a sync, or after one that failed. A mere sync would not do for the
// latter, since Linux then counts the page as written.
func rewriteMetaPages(path string) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	meta, err := readMetaPages(file)
	if err == nil {
		_, err = file.WriteAt(meta[0][:], 0)
	}
	if err == nil {
		_, err = file.WriteAt(meta[1][:], meta.secondOffset())
	}
	return errors.Join(err, file.Sync(), file.Close())
}
