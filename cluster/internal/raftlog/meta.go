package raftlog

import "os"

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
