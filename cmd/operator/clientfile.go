package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/input"
)

// maxReferred bounds what all references of a client file stand for, in bytes.
const maxReferred = 64 << 20

// clientFile is slimctl's configuration file: upstream's client settings, of
// which the keys for reaching a control plane are read and the others ignored.
type clientFile struct {
	Endpoint       string            `yaml:"endpoint"`
	Server         string            `yaml:"server"`
	RequestTimeout string            `yaml:"request_timeout"`
	TLS            tlsSettings       `yaml:"tls"`
	Auth           authSettings      `yaml:"auth"`
	ServerName     string            `yaml:"server_name"`
	Origin         string            `yaml:"origin"`
	Headers        map[string]string `yaml:"headers"`
	Proxy          *proxySettings    `yaml:"proxy"`

	path           string
	requestTimeout time.Duration
	doubts         []string
}

// authSettings says how calls are authorized; Type selects which fields count.
type authSettings struct {
	Type      string `yaml:"type"`
	Username  string `yaml:"username"`
	Password  string `yaml:"password"`
	File      string `yaml:"file"`
	TokenFile string `yaml:"token_file"`
}

// clientFilePath returns the named file or, if none is named, the first of the usual places
// that exists. Without any it returns the first place.
func clientFilePath(named string) string {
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

// findClientFile reads the client file. One that is not named need not exist.
func findClientFile(ctx context.Context, named string) (clientFile, error) {
	path := clientFilePath(named)
	document, err := readYAML(ctx, path)
	if err != nil && (named != "" || !errors.Is(err, fs.ErrNotExist)) {
		return clientFile{}, fmt.Errorf("configuration file: %w", err)
	}
	return parseClientFile(ctx, path, document)
}

// readYAML returns the document of a client's file, nil if it is empty. The error names the file.
func readYAML(ctx context.Context, path string) (*yaml.Node, error) {
	text, err := input.Read(ctx, path, input.Settings)
	if err != nil {
		return nil, err
	}
	document, err := input.YAML(text, input.Settings)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return document, nil
}

func doubtsAbout(path string, document *yaml.Node) []string {
	return mapped(input.Doubts(document), func(doubt error) string { return path + ": " + doubt.Error() })
}

func parseClientFile(ctx context.Context, path string, document *yaml.Node) (clientFile, error) {
	file := clientFile{path: path, doubts: doubtsAbout(path, document)}
	if document == nil {
		return file, nil
	}
	if err := file.substitute(ctx, document, new(maxReferred)); err != nil {
		return file, fmt.Errorf("%s: %w", path, err)
	}
	if err := document.Decode(&file); err != nil {
		return file, fmt.Errorf("%s: %w", path, err)
	}
	file.Endpoint = cmp.Or(file.Endpoint, file.Server)
	if file.RequestTimeout != "" {
		var err error
		if file.requestTimeout, err = parseDuration(file.RequestTimeout); err != nil {
			return file, fmt.Errorf("%s: request_timeout: %w", path, err)
		}
	}
	return file, nil
}

// authority returns the host that calls name, "" for that of the endpoint.
func (f clientFile) authority() (string, error) {
	if !strings.Contains(f.Origin, "://") {
		return f.Origin, nil
	}
	origin, err := url.Parse(f.Origin)
	if err != nil {
		return "", fmt.Errorf("%s: origin: %w", f.path, err)
	}
	return origin.Host, nil
}

// authorization returns the header's value that the file asks for. Without an
// auth block it is the token that a login left in ~/.slimctl/token, if any.
func (f clientFile) authorization(ctx context.Context) (string, error) {
	switch f.Auth.Type {
	case "basic":
		return basicAuthorization(f.Auth.Username, f.Auth.Password), nil
	case "static_jwt":
		path := cmp.Or(f.Auth.File, f.Auth.TokenFile)
		if path == "" {
			return "", fmt.Errorf("%s: auth: type static_jwt needs the key file", f.path)
		}
		return bearerAuthorization(ctx, path)
	case "", "none":
		home, err := os.UserHomeDir()
		if err != nil {
			return "", nil
		}
		value, err := bearerAuthorization(ctx, filepath.Join(home, ".slimctl", "token"))
		if errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
		return value, err
	default:
		return "", fmt.Errorf("%s: auth.type %q: accepted are none, basic and static_jwt", f.path, f.Auth.Type)
	}
}

// substitute replaces every value that as a whole is ${env:NAME} or
// ${file:PATH}. Keys, and references inside a longer text, stay as they are.
func (f *clientFile) substitute(ctx context.Context, node *yaml.Node, room *int) error {
	for i, child := range node.Content {
		if node.Kind == yaml.MappingNode && i%2 == 0 {
			continue
		}
		if err := f.substitute(ctx, child, room); err != nil {
			return err
		}
	}
	if node.Kind != yaml.ScalarNode || !strings.HasPrefix(node.Value, "${") || !strings.HasSuffix(node.Value, "}") {
		return nil
	}
	value, err := lookUp(ctx, node.Value)
	if *room -= len(value); *room < 0 {
		err = fmt.Errorf("references stand for more than %d MiB", maxReferred>>20)
	}
	if err != nil {
		return fmt.Errorf("line %d: %w", node.Line, err)
	}
	if doubt := input.DoubtAboutValue(value); doubt != "" && strings.HasPrefix(node.Value, "${file:") {
		f.doubts = append(f.doubts, fmt.Sprintf("%s: line %d: %s %s", f.path, node.Line, node.Value, doubt))
	}
	node.SetString(value)
	return nil
}

func lookUp(ctx context.Context, reference string) (string, error) {
	provider, argument, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(reference, "${"), "}"), ":")
	switch provider {
	case "env":
		value, found := os.LookupEnv(argument)
		if !found {
			return "", fmt.Errorf("%s: the variable is not set", reference)
		}
		return input.Bare(value), nil
	case "file":
		content, err := input.ReadText(ctx, argument, input.Reference)
		if err != nil {
			return "", fmt.Errorf("%s: %w", reference, err)
		}
		return input.Bare(string(content)), nil
	default:
		return "", fmt.Errorf("%s: accepted are ${env:NAME} and ${file:PATH}", reference)
	}
}
