package clusterfiles

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/internal/input"
)

// directory collects the changes of one run. Nothing is written before commit, so a run that is
// refused changes nothing. The names of files are relative to root, with slashes.
type directory struct {
	root      string
	inventory inventory
	// used says that folders were generated before. A source that is missing then was lost or moved,
	// and a new one would not match the running cluster.
	used bool

	sources, derived []file
	warnings         []string
}

type file struct {
	name    string
	content []byte
}

func openDirectory(ctx context.Context, root string) (*directory, error) {
	d := &directory{root: root, inventory: inventory{Digests: map[string][]string{}}}
	d.used = d.has(inventoryFile) || d.has(replicasFolder)
	if !d.has(inventoryFile) {
		return d, nil
	}
	content, err := d.read(ctx, inventoryFile)
	if err != nil {
		return nil, err
	}
	if err := d.inventory.decode(content); err != nil {
		return nil, fmt.Errorf("%s is damaged, restore it from a backup: %w", d.path(inventoryFile), err)
	}
	return d, nil
}

func (d *directory) path(name string) string { return filepath.Join(d.root, name) }

// has also counts a link that leads nowhere, such as one to a key on a disk that is not mounted.
func (d *directory) has(name string) bool {
	_, err := os.Lstat(d.path(name))
	return !errors.Is(err, fs.ErrNotExist)
}

// read also finds the sources that this run has made.
func (d *directory) read(ctx context.Context, name string) ([]byte, error) {
	if i := slices.IndexFunc(d.sources, func(source file) bool { return source.name == name }); i >= 0 {
		return d.sources[i].content, nil
	}
	return input.Read(ctx, d.path(name), input.Keys)
}

func (d *directory) warnf(format string, args ...any) {
	d.warnings = append(d.warnings, fmt.Sprintf(format, args...))
}

// inspect returns a file as it is, without content if it is missing, and whether the user has made it so.
func (d *directory) inspect(ctx context.Context, name string) (present file, edited bool, err error) {
	info, err := os.Lstat(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return file{name: name}, false, nil
	}
	if err != nil {
		return file{}, false, err
	}
	content, err := d.read(ctx, name)
	generated := info.Mode().IsRegular() && slices.Contains(d.inventory.Digests[name], digest(content))
	return file{name, content}, !generated, err
}

// update gives files their content. One that was edited stays, and gets NAME.new beside it.
func (d *directory) update(ctx context.Context, files ...file) error {
	for _, wanted := range files {
		present, edited, err := d.inspect(ctx, wanted.name)
		if err == nil && edited && !bytes.Equal(present.content, wanted.content) {
			d.warnf("%s was edited, so it stays: compare it with %[1]s.new", d.path(wanted.name))
			present, edited, err = d.inspect(ctx, wanted.name+".new")
		}
		switch {
		case err != nil:
			return err
		case bytes.Equal(present.content, wanted.content):
			d.inventory.Digests[present.name] = union(d.inventory.Digests[present.name], []string{digest(wanted.content)})
		case !edited:
			d.replace(present, wanted.content)
		}
	}
	return nil
}

func (d *directory) replace(present file, content []byte) {
	digests := []string{digest(content)}
	if present.content != nil {
		digests = append(digests, digest(present.content))
	}
	d.inventory.Digests[present.name] = digests
	d.derived = append(d.derived, file{present.name, content})
}

func digest(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

func (d *directory) commit() error {
	content, err := json.MarshalIndent(d.inventory, "", "  ")
	if err != nil {
		return err
	}
	for _, f := range slices.Concat(d.sources, []file{{inventoryFile, append(content, '\n')}}, d.derived) {
		if err := write(d.path(f.name), f.content); err != nil {
			return err
		}
	}
	return nil
}

// write makes a file that only its owner can read. A file that it replaces keeps its mode, since the
// user may have opened it to a container.
func write(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.Replace(path, func(to *os.File) error {
		if _, err := to.Write(content); err != nil {
			return err
		}
		if before, err := os.Stat(path); err == nil {
			return to.Chmod(before.Mode().Perm())
		}
		return nil
	})
}
