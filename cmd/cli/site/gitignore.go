package site

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/slim-cp/slim-cp/cmd/cli/gitignore"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// DraftPrefix begins the name of the file that saves the secret made for an invitation. The
// invitation's id follows it.
const DraftPrefix = ".secret-"

// privatePatterns are the .gitignore patterns for the files with secrets and keys, and for their .old
// and temporary copies. They match nothing else, since Dir may also have the user's own files.
var privatePatterns = []string{
	"/" + DraftPrefix + "*", "/secret", "/secret.old", "/secret.*.tmp",
	"/secret.yaml", "/secret.yaml.old", "/secret.yaml.*.tmp", "/" + SidecarDir + "/",
}

// KeepOutOfGit adds the missing privatePatterns to the .gitignore in Dir. It keeps the user's own
// lines, so the file never counts as edited. If it has created the file, undo removes it.
func (s Site) KeepOutOfGit() (undo func(), err error) {
	path := filepath.Join(s.Dir, gitignore.FileName)
	present, err := input.ReadFound(context.Background(), path, input.Configuration)
	undo = func() {}
	if errors.Is(err, fs.ErrNotExist) {
		undo = func() { _ = os.Remove(path) } // A leftover .gitignore does no harm.
	} else if err != nil {
		return undo, fmt.Errorf("keep the secret out of git: %w", err)
	}
	text := gitignore.TextToAppend(present, "The secret and the keys of a SLIM site.", privatePatterns)
	if text == "" {
		return undo, nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		_, err = file.WriteString(text)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return undo, fmt.Errorf("keep the secret out of git: %w", err)
	}
	return undo, nil
}
