package login

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4"
	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// configuredKeys provides the verification keys that are in the configuration, or in a file that it names.
type configuredKeys struct {
	settings config.JWTKey
	logger   hclog.Logger

	// fileInfo is the key file's metadata when it was last read. Only refresh uses it, and filecall runs
	// one refresh at a time.
	fileInfo os.FileInfo

	mu          sync.Mutex // never held during a call to the file system
	current     keySet
	fileProblem string // why the key file cannot be used; "" if it is in use
}

func newConfiguredKeys(key string, settings config.JWTKey, logger hclog.Logger) (*configuredKeys, error) {
	f := &configuredKeys{settings: settings, logger: logger}
	var err error
	if settings.File == "" {
		err = f.parseAndStore([]byte(settings.Data.Reveal()))
	} else {
		err = f.refresh()
	}
	switch {
	case err != nil:
		return f, &SettingError{key, err}
	case len(f.current.keys) == 0:
		return f, &SettingError{key, fmt.Errorf("the set has no key that can be used %s", f.current.skipped)}
	}
	return f, nil
}

// freshKeys implements keySource.
func (f *configuredKeys) freshKeys(ctx context.Context) ([]jose.JSONWebKey, error) {
	return f.cachedKeys(ctx)
}

// cachedKeys implements keySource. If the key file cannot be read, the previous keys stay in use.
func (f *configuredKeys) cachedKeys(context.Context) ([]jose.JSONWebKey, error) {
	var err error
	if f.settings.File != "" {
		err = filecall.Run(f, filecall.ShortTimeout, f.refresh)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		f.fileProblem = ""
	} else if f.fileProblem != err.Error() {
		f.fileProblem = err.Error()
		f.logger.Warn("cannot use the file of keys: the previous keys stay in use", "file", f.settings.File, "error", err)
	}
	return f.current.keys, nil
}

// refresh rereads the key file if it has changed.
func (f *configuredKeys) refresh() error {
	info, err := filecall.Get(f.settings.File, filecall.Timeout, func() (os.FileInfo, error) { return os.Stat(f.settings.File) })
	if errors.Is(err, filecall.ErrHung) {
		return fmt.Errorf("%s: %w", f.settings.File, err)
	}
	if err != nil && f.settings.File != input.Stdin {
		return err
	}
	if f.fileInfo != nil && info != nil && os.SameFile(info, f.fileInfo) && info.ModTime().Equal(f.fileInfo.ModTime()) && info.Size() == f.fileInfo.Size() {
		return nil
	}
	content, err := input.Read(context.Background(), f.settings.File, input.Keys)
	if err == nil {
		err = f.parseAndStore(content)
	}
	if err == nil {
		f.fileInfo = info
	}
	return err
}

func (f *configuredKeys) parseAndStore(content []byte) error {
	found, err := parseKeys(content, f.settings)
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		logSkipped(f.logger, f.current, found)
		text := input.BareSecret(content)
		secret := strings.HasPrefix(f.settings.Algorithm, "HS") && !strings.HasPrefix(f.settings.Format, "jwk")
		if warning := input.WhitespaceWarning(text); warning != "" && secret && utf8.ValidString(text) {
			f.logger.Warn("tokens may be refused: the secret that verifies them "+warning, "file", f.settings.File)
		}
		f.current = found
	}
	return err
}

// logSkipped logs the unreadable keys of a key set, unless the previous set had the same ones.
func logSkipped(logger hclog.Logger, before, now keySet) {
	if now.skipped != "" && now.skipped != before.skipped {
		logger.Warn("skipped keys that cannot be read: tokens by them are not accepted", "reason", now.skipped)
	}
}
