package private

import (
	"fmt"
	"io/fs"
	"os"
)

// othersAccess has the permissions of a file's group, and of everybody else.
const othersAccess fs.FileMode = 0o077

// Restrict takes all permissions on an open regular file from everybody but its owner. Call it before a
// secret is written there. It leaves a pipe, a terminal or another device as it is.
func Restrict(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Mode()&othersAccess == 0 {
		return nil
	}
	if err := file.Chmod(info.Mode() &^ othersAccess); err != nil {
		return fmt.Errorf("the output has a secret, and its file cannot be made private (%w): "+
			"write to a file of your own, or to one with the mode 600, or to a pipe", err)
	}
	return nil
}
