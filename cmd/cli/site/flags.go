package site

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// flagsFile has the flags of the join that wrote a site's files, so that a repeated join can keep them.
const flagsFile = ".flags.json"

// ErrDropsSettings is wrapped by the error for files that a repeated join would change, although it does
// not know their flags.
var ErrDropsSettings = errors.New("this join would drop or change settings of the earlier one")

// Flags maps the name of a flag to its value.
type Flags map[string]string

// ReadFlags returns the flags with which the files in a directory were written, or nil if they are not known.
func ReadFlags(ctx context.Context, dir string) (flags Flags, err error) {
	path := filepath.Join(dir, flagsFile)
	content, err := input.ReadFound(ctx, path, input.Settings)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(input.ToUTF8(content), &flags)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return flags, nil
}

// Save records the flags beside the files that they have written.
func (f Flags) Save(dir string) error {
	content, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, flagsFile), append(content, '\n'))
}

// CheckKeepsSettings returns ErrDropsSettings if saving the site would take a line from a file that an
// earlier join has written, or let a sidecar trust a CA that it has not. It is for a directory without recorded flags. Save keeps edited files anyway.
func (s Site) CheckKeepsSettings(ctx context.Context) error {
	files, err := s.Files()
	if err != nil {
		return err
	}
	written, _ := input.ReadFound(ctx, filepath.Join(s.Dir, sumsFile), input.Settings) // Without checksums, Save replaces no file.
	for _, name := range slices.Sorted(maps.Keys(files)) {
		present, err := input.ReadFound(ctx, filepath.Join(s.Dir, name), input.Configuration)
		if err != nil || !bytes.Contains(written, sumLine(name, present)) {
			continue
		}
		next := settingLines(files[name])
		if slices.ContainsFunc(settingLines(present), func(line string) bool { return !slices.Contains(next, line) }) ||
			trustsOnlyKeys(present) && !trustsOnlyKeys(files[name]) {
			return fmt.Errorf("%w, in %s", ErrDropsSettings, filepath.Join(s.Dir, name))
		}
	}
	return nil
}

// trustsOnlyKeys reports whether a file has a sidecar's settings as --mtls-only writes them.
func trustsOnlyKeys(content []byte) bool {
	return bytes.Contains(content, []byte("mtls: true")) && !bytes.Contains(content, []byte("/link-ca.pem"))
}

// settingLines returns the lines of a file without its comments, and without a kustomization's list of files.
func settingLines(content []byte) []string {
	return slices.DeleteFunc(strings.Split(string(content), "\n"), func(line string) bool {
		return strings.HasPrefix(strings.TrimSpace(line), "#") || strings.HasPrefix(line, "resources:")
	})
}
