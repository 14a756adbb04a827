package clusterfiles

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// directory collects the changes of one run of Generate. Nothing is written before commit, so a run
// that is refused changes nothing. The names of files are relative to root, with slashes.
type directory struct {
	root      string
	inventory inventory
	// generatedBefore is true if an earlier run has generated folders. If a CA or a key is then
	// missing, it was lost or moved, and a new one would not match the running cluster.
	generatedBefore bool

	pendingSources, pendingDerived []file
	warnings                       []string
	// refusals has an error message for each edited file that prevents the request.
	refusals []string

	// These name the replicas that need a restart, and the replicas whose edited files grant other
	// roles than the generated files.
	replicasToRestart, replicasWithOtherRoles []string
	accessChanged                             bool
	// newHubs are the hubs that the run has added to the topology.
	newHubs []string
	// issuedCerts counts the certificates that the run has issued, and keptCerts those that it left
	// alone because the user replaced them.
	issuedCerts, keptCerts int
}

type file struct {
	name    string
	content []byte
}

func openDirectory(ctx context.Context, root string) (*directory, error) {
	d := &directory{root: root, inventory: inventory{Digests: map[string][]string{}}}
	d.generatedBefore = d.has(inventoryFile) || d.has(replicasFolder)
	if !d.has(inventoryFile) {
		return d, nil
	}
	content, err := d.read(ctx, inventoryFile)
	if err != nil {
		return nil, err
	}
	switch err := d.inventory.decode(content); {
	case errors.Is(err, errNewerFormat):
		return nil, fmt.Errorf("%s: %w", d.path(inventoryFile), err)
	case err != nil:
		return nil, fmt.Errorf("%s is damaged, restore it from a backup: %w", d.path(inventoryFile), err)
	}
	return d, nil
}

func (d *directory) path(name string) string { return filepath.Join(d.root, name) }

// has reports whether a file exists. A dangling symlink counts, such as a link to a key on a disk that
// is not mounted.
func (d *directory) has(name string) bool {
	_, err := os.Lstat(d.path(name))
	return !errors.Is(err, fs.ErrNotExist)
}

// read returns the content of a file. A file that this run has made but not yet written takes precedence.
func (d *directory) read(ctx context.Context, name string) ([]byte, error) {
	for _, made := range slices.Concat(d.pendingSources, d.pendingDerived) {
		if made.name == name {
			return made.content, nil
		}
	}
	return input.ReadFound(ctx, d.path(name), input.Keys)
}

func (d *directory) warnf(format string, args ...any) {
	d.warnings = append(d.warnings, fmt.Sprintf(format, args...))
}

// readAndDetectEdit returns a file with normalized content, which is nil if the file is missing, and reports
// whether the user has edited it.
func (d *directory) readAndDetectEdit(ctx context.Context, name string) (present file, edited bool, err error) {
	info, err := os.Lstat(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return file{name: name}, false, nil
	}
	if err != nil {
		return file{}, false, err
	}
	content, err := d.read(ctx, name)
	content = normalizeText(content)
	generated := info.Mode().IsRegular() && slices.Contains(d.inventory.Digests[name], digest(content))
	return file{name, content}, !generated, err
}

// normalizeText undoes what git, an editor or a secret store does to a text that nobody has edited:
// another encoding, other line endings, and trailing white space. Generated files are already
// normalized.
func normalizeText(content []byte) []byte {
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(input.ToUTF8(content)))
	plain := []byte{}
	for line := range strings.Lines(strings.TrimRight(text, " \t\n")) {
		plain = append(plain, strings.TrimRight(line, " \t\n")+"\n"...)
	}
	return plain
}

// putOrWriteBeside schedules files to be written. If the user has edited a file, it stays, with a
// warning, and the new content goes to NAME.new beside it.
func (d *directory) putOrWriteBeside(ctx context.Context, files ...file) error {
	for _, wanted := range files {
		stays, err := d.putUnlessEdited(ctx, wanted)
		if stays {
			d.warnf("%s was edited, so it stays: compare it with %[1]s.new", d.path(wanted.name))
			err = d.writeNewBeside(ctx, wanted)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeNewBeside schedules the wanted content to be written as NAME.new, beside an edited file.
func (d *directory) writeNewBeside(ctx context.Context, wanted file) error {
	_, err := d.putUnlessEdited(ctx, file{wanted.name + ".new", wanted.content})
	return err
}

// putUnlessEdited schedules a file to be written if its content differs. stays is true if the user has
// edited the file, which is then left alone.
func (d *directory) putUnlessEdited(ctx context.Context, wanted file) (stays bool, err error) {
	present, edited, err := d.readAndDetectEdit(ctx, wanted.name)
	switch {
	case err != nil:
		return false, err
	case bytes.Equal(present.content, normalizeText(wanted.content)):
		d.inventory.Digests[present.name] = union(d.inventory.Digests[present.name], []string{digest(wanted.content)})
	case edited:
		return true, nil
	default:
		d.replace(present, wanted.content)
	}
	return false, nil
}

func (d *directory) replace(present file, content []byte) {
	digests := []string{digest(content)}
	if present.content != nil {
		digests = append(digests, digest(present.content))
	}
	d.inventory.Digests[present.name] = digests
	d.pendingDerived = append(d.pendingDerived, file{present.name, content})
}

func digest(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(normalizeText(content))) }

// commit writes the pending files: first the CAs, keys and other sources, then the inventory, then the
// files derived from them.
func (d *directory) commit() error {
	content, err := d.inventory.encode()
	if err != nil {
		return err
	}
	for _, f := range slices.Concat(d.pendingSources, []file{{inventoryFile, content}}, d.pendingDerived) {
		if err := d.write(f); err != nil {
			return err
		}
	}
	return nil
}
