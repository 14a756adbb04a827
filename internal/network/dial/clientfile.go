package dial

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// ClientFile is slimctl's configuration file, in the format of upstream's client settings. Only the
// keys needed to reach a control plane are read.
type ClientFile struct {
	Endpoint       string            `yaml:"endpoint"`
	Server         string            `yaml:"server"`
	RequestTimeout string            `yaml:"request_timeout"`
	TLS            TLSSettings       `yaml:"tls"`
	Auth           authSettings      `yaml:"auth"`
	ServerName     string            `yaml:"server_name"`
	Origin         string            `yaml:"origin"`
	Headers        map[string]string `yaml:"headers"`
	Proxy          *ProxySettings    `yaml:"proxy"`

	Path     string        `yaml:"-"`
	Timeout  time.Duration `yaml:"-"` // RequestTimeout, parsed
	Warnings []string      `yaml:"-"`
}

// authSettings has the credentials sent with each call. Type selects which fields are used.
type authSettings struct {
	Type      string `yaml:"type"`
	Username  string `yaml:"username"`
	Password  string `yaml:"password"`
	File      string `yaml:"file"`
	TokenFile string `yaml:"token_file"`
}

// ClientFilePath returns named if it is not empty. Otherwise it returns the first default path that
// exists, or the first default path if none exists.
func ClientFilePath(named string) string {
	paths := []string{"config.yaml"}
	if home, err := os.UserHomeDir(); err == nil {
		paths = []string{filepath.Join(home, ".slimctl", "config.yaml"), "config.yaml"}
	}
	at := slices.IndexFunc(paths, func(path string) bool {
		_, err := os.Stat(path)
		return !errors.Is(err, fs.ErrNotExist)
	})
	return cmp.Or(named, paths[max(at, 0)])
}

// ReadClientFile reads slimctl's configuration file. If no file is named, a missing default file is no error.
func ReadClientFile(ctx context.Context, named string) (file ClientFile, err error) {
	file.Path = ClientFilePath(named)
	file.Warnings, err = input.Format{Syntax: input.WholeValues, IgnoreUnknown: true}.Read(ctx, file.Path, &file)
	if err != nil && (named != "" || !errors.Is(err, fs.ErrNotExist)) {
		return file, fmt.Errorf("configuration file: %w", err)
	}
	file.Endpoint = cmp.Or(file.Endpoint, file.Server)
	if file.RequestTimeout != "" {
		var ok bool
		if file.Timeout, ok = input.ParseDuration(file.RequestTimeout); !ok {
			return file, fmt.Errorf("%s: request_timeout %q: accepted are texts like 15s, 200ms or 1m30s", file.Path, file.RequestTimeout)
		}
	}
	return file, nil
}

// Authorization returns the value of the authorization header that the file configures. Without an auth
// block it uses the token that a login saved in ~/.slimctl/token, if any.
func (f ClientFile) Authorization(ctx context.Context) (string, error) {
	switch f.Auth.Type {
	case "basic":
		return BasicAuthHeader(f.Auth.Username, f.Auth.Password), nil
	case "static_jwt":
		path := cmp.Or(f.Auth.File, f.Auth.TokenFile)
		if path == "" {
			return "", fmt.Errorf("%s: auth: type static_jwt needs the key file", f.Path)
		}
		return BearerAuthHeader(ctx, path)
	case "", "none":
		home, err := os.UserHomeDir()
		if err != nil {
			return "", nil
		}
		value, err := BearerAuthHeader(ctx, filepath.Join(home, ".slimctl", "token"))
		if errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
		return value, err
	default:
		return "", fmt.Errorf("%s: auth.type %q: accepted are none, basic and static_jwt", f.Path, f.Auth.Type)
	}
}

// BasicAuthHeader returns the value of an authorization header for a user name and password.
func BasicAuthHeader(username, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(username+":"+password))
}

// BearerAuthHeader reads a token from a file, and returns the value of an authorization header for it.
func BearerAuthHeader(ctx context.Context, path string) (string, error) {
	text, err := input.ReadText(ctx, path, input.Token)
	if err != nil {
		return "", fmt.Errorf("read token: %w", err)
	}
	token := strings.TrimSpace(string(text))
	for _, r := range token {
		if r < ' ' || r > '~' {
			return "", fmt.Errorf("read token: %s has the character %U: accepted is a token alone, on one line and without quotes", path, r)
		}
	}
	return "Bearer " + token, nil
}
