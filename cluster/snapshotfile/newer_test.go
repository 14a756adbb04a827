package snapshotfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestASnapshotOfANewerSchemaIsKeptUnlessItIsDamaged(t *testing.T) {
	file := []byte("SLIMCPS\x01")
	frame := func(data []byte, _ error) {
		file = binary.LittleEndian.AppendUint32(file, uint32(len(data)))
		file = binary.LittleEndian.AppendUint32(file, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
		file = append(file, data...)
	}
	frame(proto.Marshal(&slimcppb.SnapshotHeader{Format: 1, Schema: fsm.SchemaVersion + 1, Index: 7}))
	frame([]byte{0x9a, 0x06, 0}, nil) // This record is of the kind 99.
	file = append(file, 0, 0, 0, 0)
	sum := sha256.Sum256(file)
	frame(proto.Marshal(&slimcppb.SnapshotTrailer{Records: 1, Sha256: sum[:]}))

	path := filepath.Join(t.TempDir(), "backup")
	save := func(content []byte) (fsm.SnapshotInfo, error) {
		return Write(path, func(w io.Writer) error { _, err := w.Write(content); return err })
	}
	if info, err := save(file); err != nil || info.Index != 7 {
		t.Fatalf("%+v, %v", info, err)
	}
	if _, err := save(file[:len(file)-1]); err == nil {
		t.Error("a file that is cut off was saved")
	}
	if kept, _ := os.ReadFile(path); !bytes.Equal(kept, file) {
		t.Error("the backup is not the undamaged file")
	}
}
