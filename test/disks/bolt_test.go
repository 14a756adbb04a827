//go:build disks

package disks_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"

	"go.etcd.io/bbolt"
)

// The layout of a log file. A page has a header, and then one element for each key.
const (
	headerBytes  = 16
	elementBytes = 16
	// metaBytes is the part of a meta page that follows its header.
	metaBytes = 64

	entryBucket = "logs"
	voteBucket  = "conf"
	termKey     = "CurrentTerm"
)

// pageBytes is the size of bbolt's pages.
var pageBytes = os.Getpagesize()

// record is a key of bbolt with its value.
type record struct{ key, value []byte }

// viewLog reads the log file of a stopped replica.
func viewLog(path string, read func(*bbolt.Tx) error) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, PreLoadFreelist: true, Timeout: *patience})
	if err != nil {
		return err
	}
	return errors.Join(db.View(read), db.Close())
}

// flipInRecord flips a bit in a record of a bucket: in the one with this key, or in any if the key is "".
// place returns the byte, counted from the start of the key, and the bit. Unused pages have older copies of
// the record, which are changed too.
func (v victim) flipInRecord(bucket, key string, place func(record) (offset, bit int)) (string, error) {
	var records []record
	err := viewLog(v.path, func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(bucket)).ForEach(func(k, value []byte) error {
			if key == "" || key == string(k) {
				records = append(records, record{slices.Clone(k), slices.Clone(value)})
			}
			return nil
		})
	})
	if len(records) == 0 {
		return "", errors.Join(err, fmt.Errorf("the bucket %q has no key %q", bucket, key))
	}
	content, err := os.ReadFile(v.path)
	if err != nil {
		return "", err
	}
	chosen := pick(v.random, records...)
	offset, bit := place(chosen)
	stored := slices.Concat(chosen.key, chosen.value)
	flipped := slices.Clone(stored)
	flipped[offset] ^= 1 << bit
	if !bytes.Contains(content, stored) {
		return "", fmt.Errorf("the record %q is not in the file", chosen.key)
	}
	return fmt.Sprintf("bit %d of byte %d flips in the record %q", bit, offset, chosen.key), v.writeAt(bytes.ReplaceAll(content, stored, flipped), 0)
}

// anywhere is a place in a record's key in one of three cases, and otherwise in its value.
func (v victim) anywhere(r record) (offset, bit int) {
	inKey, inValue := position(v.random, len(r.key)), len(r.key)+position(v.random, len(r.value))
	return min(pick(v.random, inKey, inValue, inValue), len(r.key)+len(r.value)-1), v.random.IntN(8)
}

func flipInEntry(v victim) (string, error) { return v.flipInRecord(entryBucket, "", v.anywhere) }
func flipInVote(v victim) (string, error)  { return v.flipInRecord(voteBucket, "", v.anywhere) }
func flipInTerm(v victim) (string, error)  { return v.flipInRecord(voteBucket, termKey, v.anywhere) }

// raiseTerm flips bit 32 of the term. A newcomer refuses a term that is so far above its own.
func raiseTerm(v victim) (string, error) {
	return v.flipInRecord(voteBucket, termKey, func(r record) (int, int) { return len(r.key) + 3, 0 })
}

// flipInPageHeader flips a bit in the header or the elements of a page that is in use.
func flipInPageHeader(v victim) (string, error) {
	type usedPage struct {
		id, elements int
		kind         string
	}
	var pages []usedPage
	err := viewLog(v.path, func(tx *bbolt.Tx) error {
		for id := 0; ; id++ {
			page, err := tx.Page(id)
			if page == nil {
				return err
			}
			if page.Type != "free" {
				pages = append(pages, usedPage{id, page.Count, page.Type})
				id += page.OverflowCount
			}
		}
	})
	if err != nil {
		return "", err
	}
	content, err := os.ReadFile(v.path)
	if err != nil {
		return "", err
	}
	page := pick(v.random, pages...)
	size := headerBytes + page.elements*elementBytes
	if page.kind == "meta" {
		size = headerBytes + metaBytes
	}
	offset, bit := position(v.random, pick(v.random, headerBytes, size)), v.random.IntN(8)
	_, err = v.flip(content, page.id*pageBytes+offset, bit)
	return fmt.Sprintf("bit %d of byte %d flips in the %s page %d", bit, offset, page.kind, page.id), err
}
