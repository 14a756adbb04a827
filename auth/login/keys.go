package login

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4"
	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/internal/input"
)

// fixedKeys are those of the configuration, or of a file that it names.
type fixedKeys struct {
	settings config.JWTKey
	logger   hclog.Logger

	mu      sync.Mutex
	last    keySet
	read    os.FileInfo // of the file when it was read last
	problem string      // why the file is not used, "" if it is
}

func newFixedKeys(key string, settings config.JWTKey, logger hclog.Logger) (*fixedKeys, error) {
	f := &fixedKeys{settings: settings, logger: logger}
	var err error
	if settings.File == "" {
		err = f.take([]byte(settings.Data.Reveal()))
	} else {
		err = f.refresh()
	}
	switch {
	case err != nil:
		return f, fmt.Errorf("%s: %w", key, err)
	case len(f.last.keys) == 0:
		return f, fmt.Errorf("%s: the set has no key that can be used %s", key, f.last.skipped)
	}
	return f, nil
}

// newest implements keys.
func (f *fixedKeys) newest(ctx context.Context) ([]jose.JSONWebKey, error) { return f.known(ctx) }

// known implements keys. A file that cannot be read leaves the keys that it had.
func (f *fixedKeys) known(context.Context) ([]jose.JSONWebKey, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.settings.File != "" {
		if err := f.refresh(); err == nil {
			f.problem = ""
		} else if f.problem != err.Error() {
			f.problem = err.Error()
			f.logger.Warn("cannot use the file of keys: the previous keys stay in use", "file", f.settings.File, "error", err)
		}
	}
	return f.last.keys, nil
}

// refresh reads the file, if that has changed.
func (f *fixedKeys) refresh() error {
	info, err := os.Stat(f.settings.File)
	if err != nil && f.settings.File != input.Stdin {
		return err
	}
	if f.read != nil && info != nil && os.SameFile(info, f.read) && info.ModTime().Equal(f.read.ModTime()) && info.Size() == f.read.Size() {
		return nil
	}
	content, err := input.Read(context.Background(), f.settings.File, input.Keys)
	if err == nil {
		err = f.take(content)
	}
	if err == nil {
		f.read = info
	}
	return err
}

func (f *fixedKeys) take(content []byte) error {
	found, err := parseKeys(content, f.settings)
	if err == nil {
		logSkipped(f.logger, f.last, found)
		text := string(input.Text(content))
		secret := strings.HasPrefix(f.settings.Algorithm, "HS") && !strings.HasPrefix(f.settings.Format, "jwk")
		if doubt := input.DoubtAboutValue(input.Bare(text)); doubt != "" && secret && utf8.ValidString(text) {
			f.logger.Warn("tokens may be refused: the secret that verifies them "+doubt, "file", f.settings.File)
		}
		f.last = found
	}
	return err
}

// logSkipped names the keys that cannot be read, when they are others than before.
func logSkipped(logger hclog.Logger, before, now keySet) {
	if now.skipped != "" && now.skipped != before.skipped {
		logger.Warn("skipped keys that cannot be read: tokens by them are not accepted", "reason", now.skipped)
	}
}
