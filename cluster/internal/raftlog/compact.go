package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/bbolt"

	"github.com/slim-cp/slim-cp/internal/files/durable"
)

const (
	// minCompactBytes is the file size below which a log file is not compacted.
	minCompactBytes = 64 << 20
	// compactBatchBytes limits the size of one transaction of the copy.
	compactBatchBytes = 16 << 20
)

// compact replaces a log file by a compacted copy if more than half of it is free, since bbolt never
// shrinks a file (hashicorp/consul#21875). The file must not be open. An interrupted copy leaves the
// old file in place.
func compact(path string, minimum int64, logger hclog.Logger) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() < minimum {
		return nil
	}
	if err != nil {
		return err
	}
	copied := path + ".compact"
	if err := os.Remove(copied); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	done, err := copyIfMostlyFree(copied, path)
	if err != nil || !done {
		return errors.Join(err, os.RemoveAll(copied))
	}
	if err := errors.Join(os.Rename(copied, path), durable.SyncDir(filepath.Dir(path))); err != nil {
		return err
	}
	after, err := os.Stat(path)
	if err == nil {
		logger.Info("compacted the log file", "before_bytes", info.Size(), "after_bytes", after.Size())
	}
	return err
}

// copyIfMostlyFree makes a compacted copy of a log file if more than half of it is free, and reports
// whether it did.
func copyIfMostlyFree(to, from string) (done bool, err error) {
	defer func() {
		if reason := recover(); reason != nil { // bbolt panics on some kinds of damage
			done, err = false, damagedFileError(from, reason)
		}
	}()
	options := *boltOptions()
	options.PreLoadFreelist = true
	source, err := bbolt.Open(from, 0o600, &options)
	if err != nil {
		return false, fmt.Errorf("open %s: %w", from, err)
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	stats := source.Stats()
	info, err := os.Stat(from)
	if err != nil {
		return false, err
	}
	if free := int64(stats.FreePageN) * int64(os.Getpagesize()); free <= info.Size()/2 {
		return false, nil
	}
	target, err := bbolt.Open(to, 0o600, boltOptions())
	if err != nil {
		return false, err
	}
	err = bbolt.Compact(target, source, compactBatchBytes)
	return err == nil, errors.Join(err, target.Sync(), target.Close())
}

// boltOptions returns the bbolt options of the log file. The list of free pages is not synced: it grows
// with the log's history, and writing it on each append has stalled clusters (hashicorp/consul#5181).
func boltOptions() *bbolt.Options {
	return &bbolt.Options{
		Timeout:        lockTimeout,
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
	}
}
