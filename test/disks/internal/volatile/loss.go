package volatile

import (
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
)

// sectorBytes is the unit that a disk writes completely or not at all.
const sectorBytes = 512

// Model says what a loss of power keeps beyond the synced content and the names in synced directories.
type Model string

// The models.
const (
	// POSIX keeps nothing more: a synced file is lost unless its directory was synced too.
	POSIX Model = "posix"
	// Journal also keeps the name of a new file that was synced, as ext4 and XFS do.
	Journal Model = "journal"
	// Names keeps every creation, rename and removal, so a file that was not synced is empty or old.
	Names Model = "names"
	// Torn is like Names, and keeps a random half of the sectors that were not synced.
	Torn Model = "torn"
	// Flushed keeps everything that the kernel was going to write.
	Flushed Model = "flushed"
)

// Models lists all models.
var Models = []Model{POSIX, Journal, Names, Torn, Flushed}

// LosePower leaves in the folder what the model keeps. No program may use the folder meanwhile.
func (d *Disk) LosePower(model Model, random *rand.Rand) error {
	kept := d.folder + ".kept"
	if err := d.writeKept(d.root, d.folder, kept, model, random); err != nil {
		return err
	}
	d.Close()
	if err := os.RemoveAll(d.folder); err != nil {
		return err
	}
	if err := os.Rename(kept, d.folder); err != nil {
		return err
	}
	return d.syncAll()
}

// writeKept writes what is left of a node to the path "to". Only the models that keep all names use the
// node's present path "from".
func (d *Disk) writeKept(n *node, from, to string, model Model, random *rand.Rand) (err error) {
	if !n.isDir {
		content, err := n.keptContent(model, random)
		if err != nil {
			return err
		}
		return os.WriteFile(to, content, 0o600)
	}
	var entries map[string]*node
	switch model {
	case POSIX:
		entries = n.names
	case Journal:
		entries = n.journaled
	default:
		if entries, err = d.entriesAt(from); err != nil {
			return err
		}
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if err := d.writeKept(entries[name], filepath.Join(from, name), filepath.Join(to, name), model, random); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) keptContent(model Model, random *rand.Rand) ([]byte, error) {
	if model != Torn && model != Flushed {
		return n.content, nil
	}
	synced := slices.Clone(n.content)
	written, err := n.writeBack()
	if err != nil || model == Flushed {
		return written, err
	}
	either := func() []byte { return [][]byte{synced, written}[random.IntN(2)] }
	torn := make([]byte, len(either()))
	for offset := 0; offset < len(torn); offset += sectorBytes {
		if source := either(); offset < len(source) {
			copy(torn[offset:], source[offset:min(offset+sectorBytes, len(source))])
		}
	}
	return torn, nil
}
