package durable

import (
	"errors"
	"os"
	"path/filepath"
)

// RemoveLeftovers deletes the files and folders in a directory whose names match a pattern. Unlike with
// filepath.Glob, the directory's own path may contain pattern characters.
func RemoveLeftovers(dir, pattern string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if matches, _ := filepath.Match(pattern, entry.Name()); matches { // The callers' patterns are valid constants, so Match cannot fail.
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}
