package clusterfiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// AsInstalled returns a context in which reads below /etc/slim-cp go to the folder of path, if path is
// a replica's file in a generated directory. The file can then be checked as if it were installed on
// its machine. For any other path it returns ctx.
func AsInstalled(ctx context.Context, path string) context.Context {
	path, err := filepath.Abs(path)
	folder := filepath.Dir(path)
	replicas := filepath.Dir(folder)
	if err != nil || filepath.Base(replicas) != replicasFolder || !IsGenerated(filepath.Dir(replicas)) {
		return ctx
	}
	return input.WithOverlay(ctx, installDir, folder)
}

// IsSettings reports whether path is the file of shared settings in a generated directory.
func IsSettings(path string) bool {
	return filepath.Base(path) == SettingsFile && IsGenerated(filepath.Dir(path))
}

// CheckSettings returns the problems of the shared settings, once they are merged into a replica's file.
func CheckSettings(ctx context.Context, path string) []input.Problem {
	problems, err := settingsProblemsIn(ctx, filepath.Dir(path))
	if content, ok := errors.AsType[*settingsError](err); ok {
		err = content.cause // The problem names the file itself.
	}
	if err != nil {
		return []input.Problem{{File: path, Text: err.Error()}}
	}
	return problems
}

func settingsProblemsIn(ctx context.Context, root string) ([]input.Problem, error) {
	d, err := openDirectory(ctx, root)
	if err != nil {
		return nil, err
	}
	if !d.has(SettingsFile) {
		return nil, fs.ErrNotExist
	}
	// Use a dummy encryption key, so that the check also works in a checkout from git, which has no keys.
	from := sources{encryptionKeys: []file{keyFile("key-1", make([]byte, encryptionKeyBytes))}}
	if from.shared, err = d.openSettings(ctx); err != nil {
		return nil, err
	}
	d.inventory.assignRoles(Request{}, handwrittenRoles{shared: from.sharedRoles()}, &inventoryChange{})
	wanted, err := d.replicaFile(d.inventory.Replicas[0], from)
	if err != nil {
		return nil, err
	}
	return d.settingsProblems(wanted, from), nil
}

// InvitationDefaults are the addresses and the CA by which sites reach the cluster, as stored in an
// operator's folder.
type InvitationDefaults struct {
	Addresses []string `yaml:"addresses"`
	CAFile    string   `yaml:"ca_file"`
}

// ReadInvitationDefaults reads the InvitationsFile in an operator's folder. The error is fs.ErrNotExist if the
// file is missing.
func ReadInvitationDefaults(ctx context.Context, folder string) (InvitationDefaults, error) {
	var found InvitationDefaults
	path := filepath.Join(folder, InvitationsFile)
	content, err := input.ReadFound(ctx, path, input.Settings)
	if err != nil {
		return found, err
	}
	// Ignore unknown keys, so that a file from a later version stays readable. The contexts file, by
	// contrast, must have no unknown keys.
	if failures, _ := (input.Format{Syntax: input.Nowhere, IgnoreUnknown: true}).Decode(ctx, content, &found); len(failures) > 0 {
		return found, fmt.Errorf("%s: %w", path, failures[0])
	}
	if len(found.Addresses) == 0 {
		return found, fmt.Errorf("%s has no addresses", path)
	}
	if found.CAFile != "" && !filepath.IsAbs(found.CAFile) {
		found.CAFile = filepath.Join(folder, found.CAFile)
	}
	return found, nil
}
