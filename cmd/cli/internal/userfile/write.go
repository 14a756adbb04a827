package userfile

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// WritePrivate atomically replaces a file. Only its owner can read the new file.
func WritePrivate(path string, text []byte) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if info, err := os.Stat(path); path == input.Stdin || err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is no regular file, so it cannot be changed", path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.Replace(path, func(file *os.File) error {
		_, err := file.Write(text)
		return err
	})
}
