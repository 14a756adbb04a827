package volatile

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// pageBytes is the unit in which the kernel writes a file back.
	pageBytes = 4096
	// largeBytes is the size from which a sync reads only the pages that were reported to Write, if any
	// were. Reading a whole log of 32 MiB would make each sync so slow that no election succeeds.
	largeBytes = 1 << 20
)

// Disk knows which of a folder's files and names are durable. It is not safe for concurrent use.
type Disk struct {
	folder string
	root   *node
	nodes  map[uint64]*node // by inode number
}

// node is the durable part of a file or directory.
type node struct {
	handle *os.File // stays open, so that no other file gets the inode number
	isDir  bool

	content []byte
	// written has the offsets of the pages that were reported to Write since the last sync.
	written []int
	// reportsWrites is true once a write to the file was reported.
	reportsWrites bool
	// dropped has the pages of a failed sync, by offset. Linux keeps them in memory as if they were on the
	// disk, so a later sync omits them unless they are written again.
	dropped map[int][]byte
	// droppedVersion is the file's time of modification at that sync, if none of its writes were reported.
	// Another time then means that the file was written anew, perhaps with the same content.
	droppedVersion time.Time

	// names are a directory's entries at its last sync. journaled also has the entries that lead to a file
	// which was synced since.
	names, journaled map[string]*node
}

// Open begins to model a folder, whose present content counts as durable.
func Open(folder string) (*Disk, error) {
	folder, err := filepath.EvalSymlinks(folder)
	if err != nil {
		return nil, err
	}
	d := &Disk{folder: folder, nodes: map[uint64]*node{}}
	return d, d.syncAll()
}

func (d *Disk) syncAll() (err error) {
	if d.root, err = d.nodeAt(d.folder); err != nil {
		return err
	}
	return filepath.WalkDir(d.folder, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return d.Sync(path, path)
	})
}

// Close releases the files that the disk holds open.
func (d *Disk) Close() {
	for _, n := range d.nodes {
		_ = n.handle.Close()
	}
	clear(d.nodes)
}

// nodeAt returns the node of the file that a path opens. Nothing of a new node is durable.
func (d *Disk) nodeAt(path string) (*node, error) {
	handle, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := handle.Stat()
	if err != nil {
		return nil, errors.Join(err, handle.Close())
	}
	inode := info.Sys().(*syscall.Stat_t).Ino
	if n := d.nodes[inode]; n != nil {
		return n, handle.Close()
	}
	d.nodes[inode] = &node{handle: handle, isDir: info.IsDir(), dropped: map[int][]byte{}, journaled: map[string]*node{}}
	return d.nodes[inode], nil
}

// entriesAt returns the present entries of a directory.
func (d *Disk) entriesAt(path string) (map[string]*node, error) {
	list, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	entries := map[string]*node{}
	for _, entry := range list {
		child, err := d.nodeAt(filepath.Join(path, entry.Name()))
		if err == nil {
			entries[entry.Name()] = child
		} else if !errors.Is(err, fs.ErrNotExist) { // The program may have renamed or removed it meanwhile.
			return nil, err
		}
	}
	return entries, nil
}

// read returns the content of a file as a program sees it, in the buffer if that is large enough.
func (n *node) read(buffer []byte) ([]byte, error) {
	info, err := n.handle.Stat()
	if err != nil {
		return nil, err
	}
	buffer = slices.Grow(buffer[:0], int(info.Size()))[:info.Size()]
	count, err := n.handle.ReadAt(buffer, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return buffer[:count], err
}

// readPages is like read, for a buffer that is up to date but for the size and the pages at these offsets.
func (n *node) readPages(buffer []byte, offsets []int) ([]byte, error) {
	if info, err := n.handle.Stat(); err != nil || info.Size() != int64(len(buffer)) {
		return n.read(buffer)
	}
	for _, offset := range offsets {
		if _, err := n.handle.ReadAt(buffer[min(offset, len(buffer)):min(offset+pageBytes, len(buffer))], int64(offset)); err != nil {
			return nil, err
		}
	}
	return buffer, nil
}

// modifiedAt returns when a file was last written, or the zero time if that is not known.
func (n *node) modifiedAt() time.Time {
	info, err := n.handle.Stat()
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// pageAt returns a copy of a page of a file's content, with zeros beyond its end.
func pageAt(content []byte, offset int) []byte {
	page := make([]byte, pageBytes)
	copy(page, content[min(offset, len(content)):])
	return page
}

// Sync makes a file or directory durable. The descriptor is a path that opens it, and path is its name.
func (d *Disk) Sync(descriptor, path string) error {
	n, err := d.nodeAt(descriptor)
	if err != nil {
		return err
	}
	if n.isDir {
		entries, err := d.entriesAt(descriptor)
		if err != nil {
			return err
		}
		n.names, n.journaled = entries, maps.Clone(entries)
	} else if n.content, err = n.writeBack(); err != nil {
		return err
	}
	d.journal(path)
	return nil
}

// writeBack returns what the disk has of a file once the kernel has written all its dirty pages. It may
// overwrite n.content.
func (n *node) writeBack() ([]byte, error) {
	written := n.written
	n.written = nil
	if !n.droppedVersion.IsZero() && !n.droppedVersion.Equal(n.modifiedAt()) {
		clear(n.dropped)
		n.droppedVersion = time.Time{}
	}
	if len(n.dropped) == 0 {
		if len(n.content) >= largeBytes && len(written) > 0 {
			return n.readPages(n.content, written)
		}
		return n.read(n.content)
	}
	content, err := n.read(nil)
	for offset, page := range n.dropped {
		if offset < len(content) && bytes.Equal(pageAt(content, offset), page) {
			copy(content[offset:], pageAt(n.content, offset))
		} else {
			delete(n.dropped, offset)
		}
	}
	return content, err
}

// journal records the names that lead to a synced file, unless the file is durable under an older name.
func (d *Disk) journal(path string) {
	relative, ok := strings.CutPrefix(path, d.folder+"/")
	if !ok {
		return
	}
	parent, at := d.root, d.folder
	for name := range strings.SplitSeq(relative, "/") {
		at = filepath.Join(at, name)
		child, err := d.nodeAt(at)
		if err != nil { // The file has no name any more.
			return
		}
		if !slices.Contains(slices.Collect(maps.Values(parent.journaled)), child) {
			parent.journaled[name] = child
		}
		parent = child
	}
}

// FailSync records a sync that has failed: the file's changed pages are dropped.
func (d *Disk) FailSync(descriptor string) error {
	n, err := d.nodeAt(descriptor)
	if err != nil || n.isDir {
		return err
	}
	if n.droppedVersion = n.modifiedAt(); n.reportsWrites {
		n.droppedVersion = time.Time{}
	}
	content, err := n.read(nil)
	for offset := 0; offset < len(content); offset += pageBytes {
		if page := pageAt(content, offset); !bytes.Equal(page, pageAt(n.content, offset)) {
			n.dropped[offset] = page
		}
	}
	return err
}

// Write records a write to a file, so that the next sync includes these pages even if they were dropped
// and have the same content as then. For a large file, report all writes or none.
func (d *Disk) Write(descriptor string, offset, count int) error {
	n, err := d.nodeAt(descriptor)
	if err != nil {
		return err
	}
	n.reportsWrites = true
	for page := offset - offset%pageBytes; page < offset+count; page += pageBytes {
		delete(n.dropped, page)
		n.written = append(n.written, page)
	}
	return nil
}

// IsDirty reports whether a sync would change one of a file's first pages.
func (d *Disk) IsDirty(descriptor string, pages int) bool {
	n, err := d.nodeAt(descriptor)
	if err != nil {
		return false
	}
	for offset := 0; offset < pages*pageBytes; offset += pageBytes {
		page := make([]byte, pageBytes)
		_, _ = n.handle.ReadAt(page, int64(offset)) // What cannot be read counts as zeros.
		if !bytes.Equal(page, pageAt(n.content, offset)) && !bytes.Equal(page, n.dropped[offset]) {
			return true
		}
	}
	return false
}
