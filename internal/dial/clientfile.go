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

	"github.com/slim-cp/slim-cp/internal/input"
)

// ClientFile is slimctl's configuration file: upstream's client settings, of
// which the keys for reaching a control plane are read and the others ignored.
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
	Timeout  time.Duration `yaml:"-"` // It is what RequestTimeout says.
	Warnings []string      `yaml:"-"`
}

// authSettings says how calls are authorized; Type selects which fields count.
type authSettings struct {
	Type      string `yaml:"type"`
	Username  string `yaml:"username"`
	Password  string `yaml:"password"`
	File      string `yaml:"file"`
	TokenFile string `yaml:"token_file"`
}

// ClientFilePath returns the named file or, if none is named, the first of the usual places
// that exists. Without any it returns the first place.
func ClientFilePath(named string) string {
	places := []string{"config.yaml"}
	if home, err := os.UserHomeDir(); err == nil {
		places = []string{filepath.Join(home, ".slimctl", "config.yaml"), "config.yaml"}
	}
	at := slices.IndexFunc(places, func(place string) bool {
		_, err := os.Stat(place)
		return !errors.Is(err, fs.ErrNotExist)
	})
	return cmp.Or(named, places[max(at, 0)])
}

// ReadClientFile reads the client file. One that is not named need not exist.
func ReadClientFile(ctx context.Context, named string) (file ClientFile, err error) {
	file.Path = ClientFilePath(named)
	file.Warnings, err = input.Format{Syntax: input.WholeValues, IgnoreUnknown: true}.Read(ctx, file.Path, &file)
	if err != nil && (named != "" || !errors.Is(err, fs.ErrNotExist)) {
		return file, fmt.Errorf("configuration file: %w", err)
	}
	file.Endpoint = cmp.Or(file.Endpoint, file.Server)
	if file.RequestTimeout != "" {
		var ok bool
		if file.Timeout, ok = input.Duration(file.RequestTimeout); !ok {
			return file, fmt.Errorf("%s: request_timeout %q: accepted are texts like 15s, 200ms or 1m30s", file.Path, file.RequestTimeout)
		}
	}
	return file, nil
}

// Authorization returns the header's value that the file asks for. Without an
// auth block it is the token that a login left in ~/.slimctl/token, if any.
func (f ClientFile) Authorization(ctx context.Context) (string, error) {
	switch f.Auth.Type {
	case "basic":
		return Basic(f.Auth.Username, f.Auth.Password), nil
	case "static_jwt":
		path := cmp.Or(f.Auth.File, f.Auth.TokenFile)
		if path == "" {
			return "", fmt.Errorf("%s: auth: type static_jwt needs the key file", f.Path)
		}
		return Bearer(ctx, path)
	case "", "none":
		home, err := os.UserHomeDir()
		if err != nil {
			return "", nil
		}
		value, err := Bearer(ctx, filepath.Join(home, ".slimctl", "token"))
		if errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
		return value, err
	default:
		return "", fmt.Errorf("%s: auth.type %q: accepted are none, basic and static_jwt", f.Path, f.Auth.Type)
	}
}

// Basic returns the value of the header for a password.
func Basic(username, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(username+":"+password))
}

// Bearer returns the value of the header for the token in a file.
func Bearer(ctx context.Context, path string) (string, error) {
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
