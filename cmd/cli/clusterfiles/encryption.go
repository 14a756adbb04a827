package clusterfiles

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// The size of a key and the maximum number of keys that the setting encryption.keys accepts.
const (
	encryptionKeyBytes = 32
	maxEncryptionKeys  = 8
)

var encryptionKeyName = regexp.MustCompile(`^key-[1-9][0-9]*$`)

// openEncryptionKeys returns the files key-N, the highest N first. In a new directory it makes key-1.
func (d *directory) openEncryptionKeys(ctx context.Context) (keys []file, err error) {
	entries, err := os.ReadDir(d.root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		if !encryptionKeyName.MatchString(entry.Name()) {
			continue
		}
		text, err := input.ReadFound(ctx, d.path(entry.Name()), input.Secret)
		if err != nil {
			return nil, err
		}
		key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(input.ToUTF8(text))))
		if err != nil || len(key) != encryptionKeyBytes {
			return nil, fmt.Errorf("%s is not an encryption key: accepted are 32 bytes in base64", d.path(entry.Name()))
		}
		keys = append(keys, keyFile(entry.Name(), key))
	}
	switch {
	case len(keys) > maxEncryptionKeys:
		return nil, fmt.Errorf("%s has more than %d encryption keys: move the oldest elsewhere", d.root, maxEncryptionKeys)
	case len(keys) == 0 && d.generatedBefore:
		return nil, fmt.Errorf("%s has no encryption key, such as key-1: copy it back from a backup or a replica; git does not hold keys", d.root)
	case len(keys) == 0:
		key := make([]byte, encryptionKeyBytes)
		_, _ = rand.Read(key) // crypto/rand.Read never fails.
		keys = []file{keyFile("key-1", key)}
		d.pendingSources = append(d.pendingSources, keys...)
	}
	slices.SortFunc(keys, func(a, b file) int { return cmp.Or(len(b.name)-len(a.name), cmp.Compare(b.name, a.name)) })
	return keys, nil
}

// checkSameKey refuses to overwrite a replica's copy of an encryption key with a different key of the
// same name. That file may be the last copy of a key that the cluster and its backups need.
func (d *directory) checkSameKey(ctx context.Context, wanted file) error {
	present, edited, err := d.readAndDetectEdit(ctx, wanted.name)
	if err != nil || edited || present.content == nil || bytes.Equal(present.content, wanted.content) {
		return err
	}
	return fmt.Errorf("%s is another key than %s: copy that one back, and give a new key the next number; "+
		"if no cluster and no backup needs it, delete it in each replica's folder", d.path(path.Base(wanted.name)), d.path(wanted.name))
}

func keyFile(name string, key []byte) file {
	return file{name, []byte(base64.StdEncoding.EncodeToString(key) + "\n")}
}
