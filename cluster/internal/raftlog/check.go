package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"

	"github.com/slim-cp/slim-cp/cluster/internal/diskread"
)

// This file checks the structure of a log file before bbolt maps it into memory. A read past the end of
// a truncated file would kill the process, and a bad page makes bbolt panic, also in its own
// goroutines; neither can be recovered from. The check reads each used page once, which opening the
// file does anyway.

// The file's format (bbolt, version 2), in the machine's byte order.
const (
	boltMagic      = 0xED0CDAED
	boltVersion    = 2
	boltNoFreelist = math.MaxUint64

	minPageBytes       = 1 << 10
	maxPageBytes       = 1 << 24
	pageHeaderBytes    = 16 // a page's id, flags, count and overflow
	elementBytes       = 16 // an element's header, in a leaf or a branch page
	metaBytes          = 64
	metaChecksumOffset = 56 // a meta page's checksum covers the bytes before this offset
	indexBytes         = 8  // the key of a log entry
	bucketHeadBytes    = 16 // a bucket's root page and sequence number
	branchPage         = 0x01
	leafPage           = 0x02
	freelistPage       = 0x10
	bucketElement      = 0x01
	longFreelistCount  = 0xFFFF // a freelist page with this count has its real count in the first element
)

var native = binary.NativeEndian

// Check verifies the structure of a log file, and counts the bytes of its entries. The error is
// ErrFailed if the file is damaged. It changes nothing. A file that is missing or empty counts as new.
func Check(path string) (*Size, error) {
	size := &Size{}
	return size, checkAndMeasure(path, size)
}

// checkAndMeasure implements Check, and adds the entries' bytes to size.
func checkAndMeasure(path string, size *Size) error {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOpen, err)
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOpen, err)
	}
	if info.Size() == 0 {
		return nil
	}
	check := fileCheck{file: diskread.Cached{File: file}, fileBytes: uint64(info.Size()), onEntry: func(index uint64, encoded []byte) error {
		size.add(index, uint64(indexBytes+len(encoded)+elementBytes))
		return nil
	}}
	if err := check.run(); err != nil {
		return damagedFileError(path, err)
	}
	return nil
}

// fileCheck walks the pages of a log file. It reads the file instead of mapping it, so that a bad
// sector causes an error and not a crash.
type fileCheck struct {
	file         io.ReaderAt
	fileBytes    uint64
	pageBytes    uint64
	pageCount    uint64 // all pages in use have smaller ids
	visitedPages []bool // indexed by page id
	buffer       []byte // holds the page that was read last
	// onEntry is called for each entry from the index fromKey on. Its error ends the walk.
	onEntry func(index uint64, encoded []byte) error
	fromKey []byte
}

// boltMeta has the fields of a bbolt meta page that the check needs.
type boltMeta struct{ pageBytes, rootPageID, freelistPageID, pageCount, transactionID uint64 }

func (c *fileCheck) run() error {
	meta, err := c.readNewestMeta()
	if err != nil {
		return err
	}
	c.pageBytes, c.pageCount = meta.pageBytes, meta.pageCount
	if c.pageCount < 3 || c.pageCount > c.fileBytes/c.pageBytes {
		return fmt.Errorf("it has %d bytes, and uses %d pages of %d bytes", c.fileBytes, c.pageCount, c.pageBytes)
	}
	c.visitedPages = make([]bool, c.pageCount)
	c.visitedPages[0], c.visitedPages[1] = true, true
	if err := c.checkFreelist(meta.freelistPageID); err != nil {
		return err
	}
	return c.checkBuckets(meta.rootPageID)
}

// readNewestMeta returns the newer of the two meta pages. Both must be intact: a commit writes one of them
// within one sector, so a crash leaves it old or new. With a damaged page bbolt would silently fall
// back to the older one, and lose an acknowledged entry or a vote.
func (c *fileCheck) readNewestMeta() (boltMeta, error) {
	first, err := c.readMeta(0)
	if err != nil {
		return boltMeta{}, err
	}
	second, err := c.readMeta(first.pageBytes)
	if err != nil {
		return boltMeta{}, err
	}
	if first.pageBytes != second.pageBytes {
		return boltMeta{}, fmt.Errorf("its meta pages name pages of %d and of %d bytes", first.pageBytes, second.pageBytes)
	}
	if second.transactionID > first.transactionID {
		return second, nil
	}
	return first, nil
}

func (c *fileCheck) readMeta(at uint64) (boltMeta, error) {
	content := make([]byte, pageHeaderBytes+metaBytes)
	if c.fileBytes < at+uint64(len(content)) {
		return boltMeta{}, fmt.Errorf("it ends after %d bytes", c.fileBytes)
	}
	if _, err := c.file.ReadAt(content, int64(at)); err != nil {
		return boltMeta{}, err
	}
	content = content[pageHeaderBytes:]
	sum := fnv.New64a()
	_, _ = sum.Write(content[:metaChecksumOffset])
	meta := boltMeta{
		pageBytes: uint64(native.Uint32(content[8:])), rootPageID: native.Uint64(content[16:]),
		freelistPageID: native.Uint64(content[32:]), pageCount: native.Uint64(content[40:]), transactionID: native.Uint64(content[48:]),
	}
	size := meta.pageBytes
	if native.Uint32(content) != boltMagic || native.Uint32(content[4:]) != boltVersion ||
		native.Uint64(content[metaChecksumOffset:]) != sum.Sum64() ||
		size < minPageBytes || size > maxPageBytes || size&(size-1) != 0 {
		return boltMeta{}, fmt.Errorf("the meta page at byte %d is bad", at)
	}
	return meta, nil
}

// checkFreelist checks bbolt's list of free pages. The list is not synced (see boltOptions), so only a
// file without any log entry has one.
func (c *fileCheck) checkFreelist(id uint64) error {
	if id == boltNoFreelist {
		return nil
	}
	p, err := c.readPage(id)
	if err != nil {
		return err
	}
	list, count := p.content[pageHeaderBytes:], uint64(p.elementCount)
	if count == longFreelistCount {
		count, list = native.Uint64(list), list[8:]
	}
	if p.flags != freelistPage || count > uint64(len(list))/8 {
		return fmt.Errorf("page %d is no list of free pages", id)
	}
	for i := range count {
		if free := native.Uint64(list[8*i:]); free < 2 || free >= c.pageCount {
			return fmt.Errorf("page %d lists page %d of %d", id, free, c.pageCount)
		}
	}
	return nil
}

// logBuckets maps the library's two bbolt buckets to their checks: "logs" has the entries, and "conf"
// the term and the vote.
var logBuckets = map[string]func(c *fileCheck, key, value []byte) error{
	"logs": (*fileCheck).checkEntry,
	"conf": (*fileCheck).checkStableValue,
}

func (c *fileCheck) checkEntry(key, value []byte) error {
	if len(key) != indexBytes {
		return fmt.Errorf("an index of %d bytes", len(key))
	}
	if bytes.Compare(key, c.fromKey) < 0 {
		return nil
	}
	return c.onEntry(binary.BigEndian.Uint64(key), value)
}

func (c *fileCheck) checkStableValue(key, value []byte) error {
	if name := string(key); (name == "CurrentTerm" || name == "LastVoteTerm") && len(value) != 8 {
		return fmt.Errorf("a term of %d bytes", len(value))
	}
	return nil
}

// checkBuckets checks the bbolt buckets of the log entries and of the term and vote. A new file has
// neither yet. If only one were missing, the library would silently continue with an empty one.
func (c *fileCheck) checkBuckets(root uint64) error {
	buckets := map[string][]byte{}
	err := c.walk(root, keyRange{}, func(flags uint32, key, value []byte) error {
		if _, known := logBuckets[string(key)]; !known || flags != bucketElement || len(value) < bucketHeadBytes {
			return fmt.Errorf("an unknown table %.20q", key)
		}
		buckets[string(key)] = slices.Clone(value)
		return nil
	})
	if err != nil {
		return err
	}
	if len(buckets) != 0 && len(buckets) != len(logBuckets) {
		return errors.New("one of its two tables is missing")
	}
	for name, head := range buckets {
		if err := c.checkBucket(head, logBuckets[name]); err != nil {
			return fmt.Errorf("table %s: %w", name, err)
		}
	}
	return nil
}

// checkBucket checks every element of one bucket. A small bucket is stored inline, after its header.
func (c *fileCheck) checkBucket(head []byte, check func(c *fileCheck, key, value []byte) error) error {
	visit := func(flags uint32, key, value []byte) error {
		if flags != 0 {
			return fmt.Errorf("an element with flags %x", flags)
		}
		return check(c, key, value)
	}
	if root := native.Uint64(head); root != 0 {
		return c.walk(root, keyRange{}, visit)
	}
	inline, err := parsePage(head[bucketHeadBytes:])
	if err != nil {
		return err
	}
	if inline.flags != leafPage {
		return fmt.Errorf("a small table with flags %x", inline.flags)
	}
	return inline.eachElement(keyRange{}, visit)
}

// walk visits the elements of all leaves below a page, in order.
func (c *fileCheck) walk(id uint64, within keyRange, visit func(flags uint32, key, value []byte) error) error {
	p, err := c.readPage(id)
	if err != nil {
		return err
	}
	switch {
	case p.flags == leafPage:
		err = p.eachElement(within, visit)
	case p.flags == branchPage && p.elementCount > 0:
		return c.walkBranch(p, within, visit)
	default:
		err = fmt.Errorf("flags %x", p.flags)
	}
	if err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

func (c *fileCheck) walkBranch(p page, within keyRange, visit func(flags uint32, key, value []byte) error) error {
	type child struct {
		id  uint64
		key []byte
	}
	var children []child
	err := p.eachChild(within, func(id uint64, key []byte) {
		children = append(children, child{id: id, key: slices.Clone(key)}) // cloned, since the read buffer is reused
	})
	if err != nil {
		return fmt.Errorf("page %d: %w", p.id, err)
	}
	for i, child := range children {
		below := keyRange{from: child.key, to: within.to}
		if i+1 < len(children) {
			below.to = children[i+1].key
		}
		if below.to != nil && bytes.Compare(below.to, c.fromKey) <= 0 {
			continue
		}
		if err := c.walk(child.id, below, visit); err != nil {
			return err
		}
	}
	return nil
}

// readPage returns a page together with its overflow pages. The result is valid until the next call.
func (c *fileCheck) readPage(id uint64) (page, error) {
	if id < 2 || id >= c.pageCount {
		return page{}, fmt.Errorf("there is no page %d, of %d", id, c.pageCount)
	}
	if err := c.readIntoBuffer(0, c.pageBytes, id); err != nil {
		return page{}, err
	}
	last := id + uint64(native.Uint32(c.buffer[12:]))
	if own := native.Uint64(c.buffer); own != id || last >= c.pageCount {
		return page{}, fmt.Errorf("page %d calls itself %d, and ends at page %d of %d", id, own, last, c.pageCount)
	}
	if err := c.readIntoBuffer(c.pageBytes, (last-id+1)*c.pageBytes, id); err != nil {
		return page{}, err
	}
	for i := id; i <= last; i++ {
		if c.visitedPages[i] {
			return page{}, fmt.Errorf("page %d is in use twice", i)
		}
		c.visitedPages[i] = true
	}
	return parsePage(c.buffer)
}

// readIntoBuffer reads the byte range [from, to) of a page into the same range of the buffer, and sets
// the buffer's length to to.
func (c *fileCheck) readIntoBuffer(from, to, id uint64) error {
	c.buffer = slices.Grow(c.buffer[:from], int(to-from))[:to]
	if _, err := c.file.ReadAt(c.buffer[from:to], int64(id*c.pageBytes+from)); err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

// page is a bbolt page that was read from the file.
type page struct {
	id                  uint64
	flags, elementCount uint16
	content             []byte // the whole page, including its header
}

func parsePage(content []byte) (page, error) {
	if len(content) < pageHeaderBytes {
		return page{}, fmt.Errorf("a page of %d bytes", len(content))
	}
	return page{
		id: native.Uint64(content), flags: native.Uint16(content[8:]), elementCount: native.Uint16(content[10:]), content: content,
	}, nil
}

// keyRange is the range of keys that are allowed below a branch: from is inclusive, and to exclusive. A
// nil bound means no limit.
type keyRange struct{ from, to []byte }

// advancePast checks that a key is in the range, and narrows the range to the keys after it.
func (b *keyRange) advancePast(key []byte) error {
	if bytes.Compare(key, b.from) < 0 || b.to != nil && bytes.Compare(key, b.to) >= 0 {
		return errors.New("its keys are in no order")
	}
	b.from = append(slices.Clip(key), 0) // the smallest key after key
	return nil
}

func (p page) eachElement(within keyRange, visit func(flags uint32, key, value []byte) error) error {
	for i := range uint64(p.elementCount) {
		head, err := p.elementHeader(i)
		if err != nil {
			return err
		}
		keyBytes, valueBytes := uint64(native.Uint32(head[8:])), uint64(native.Uint32(head[12:]))
		content, err := p.elementData(i, uint64(native.Uint32(head[4:])), keyBytes+valueBytes)
		if err != nil {
			return err
		}
		key := content[:keyBytes]
		if err := within.advancePast(key); err != nil {
			return err
		}
		if err := visit(native.Uint32(head), key, content[keyBytes:]); err != nil {
			return err
		}
	}
	return nil
}

func (p page) eachChild(within keyRange, visit func(id uint64, key []byte)) error {
	for i := range uint64(p.elementCount) {
		head, err := p.elementHeader(i)
		if err != nil {
			return err
		}
		key, err := p.elementData(i, uint64(native.Uint32(head)), uint64(native.Uint32(head[4:])))
		if err != nil {
			return err
		}
		if err := within.advancePast(key); err != nil {
			return err
		}
		visit(native.Uint64(head[8:]), key)
	}
	return nil
}

// elementHeader returns the header of the page's element i.
func (p page) elementHeader(i uint64) ([]byte, error) {
	at := pageHeaderBytes + i*elementBytes
	if at+elementBytes > uint64(len(p.content)) {
		return nil, fmt.Errorf("%d elements", p.elementCount)
	}
	return p.content[at : at+elementBytes], nil
}

// elementData returns length bytes at a position that is relative to an element's header.
func (p page) elementData(element, position, length uint64) ([]byte, error) {
	at := pageHeaderBytes + element*elementBytes + position
	if position < elementBytes || at+length > uint64(len(p.content)) {
		return nil, fmt.Errorf("element %d lies outside", element)
	}
	return p.content[at : at+length], nil
}
