package site

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// This file reads back from a site's files what its invitation and its join have given it.

// controllerSettings say how a node or a sidecar reaches the replicas.
type controllerSettings struct {
	Endpoint input.CommaList `yaml:"endpoint"`
	TLS      struct {
		CASource struct {
			Path string `yaml:"path"`
		} `yaml:"ca_source"`
	} `yaml:"tls"`
}

type nodeSettings struct {
	Services map[string]struct {
		Group string `yaml:"domain_name"`
		// Auth is set if the node has no sidecar.
		Auth       map[string]any `yaml:"auth"`
		Controller struct {
			Clients []controllerSettings `yaml:"clients"`
		} `yaml:"controller"`
	} `yaml:"services"`
}

// authorityFile is a file of CAs as a site has it, which may have been replaced by hand.
type authorityFile struct {
	certificates [][]byte
	content      []byte
}

// LoadMembership sets the group, its secret, the replicas' addresses and the CAs from the files in Dir.
// Kubernetes says which kind of files those are.
func (s *Site) LoadMembership(ctx context.Context) error {
	files, node, err := s.readFiles(ctx)
	if err != nil {
		return err
	}
	service := node.Services["slim/0"]
	var sidecar struct {
		Controller controllerSettings `yaml:"controller"`
	}
	if service.Auth != nil && len(service.Controller.Clients) > 0 {
		sidecar.Controller = service.Controller.Clients[0]
		delete(files, "sidecar.yaml") // It may be left from an earlier join.
	} else if err := decodeSettings(ctx, "sidecar.yaml", files["sidecar.yaml"], &sidecar); err != nil {
		return err
	}
	s.Group, s.Secret = service.Group, string(files[secretFile])
	s.Addresses, err = TLSAddresses(xslices.Map(strings.Split(string(sidecar.Controller.Endpoint), ","), strings.TrimSpace))
	if err != nil || s.Group == "" || s.Secret == "" {
		return errors.New("they lack the group, its secret, or an address of the replicas with TLS")
	}
	s.authorityFiles = map[string]authorityFile{}
	if sidecar.Controller.TLS.CASource.Path != "" {
		s.Authorities, err = s.loadAuthorities(files, "ca.pem")
	}
	s.LinkAuthorities = s.Authorities
	settings := string(files["sidecar.yaml"]) + string(files["node.yaml"]) + string(files["values.yaml"])
	if err == nil && strings.Contains(settings, "/link-ca.pem") {
		s.LinkAuthorities, err = s.loadAuthorities(files, "link-ca.pem")
	}
	return err
}

func (s *Site) loadAuthorities(files Files, name string) ([][]byte, error) {
	parsed, err := input.ParseCertificates(files[name])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	certificates := xslices.Map(parsed, func(certificate *x509.Certificate) []byte { return certificate.Raw })
	s.authorityFiles[name] = authorityFile{certificates, files[name]}
	return certificates, nil
}

// readFiles returns the files that the site's programs read, and the node's settings.
func (s *Site) readFiles(ctx context.Context) (files Files, node nodeSettings, err error) {
	files = Files{}
	names := []string{"node.yaml", secretFile, "sidecar.yaml", "ca.pem", "link-ca.pem"}
	if s.Kubernetes {
		names = []string{"values.yaml", "secret.yaml"}
	}
	const needed = 2 // Every site has the first two.
	for i, name := range names {
		files[name], err = input.ReadFound(ctx, filepath.Join(s.Dir, name), input.Settings)
		if err != nil && (i < needed || !errors.Is(err, fs.ErrNotExist)) {
			return nil, node, err
		}
	}
	if !s.Kubernetes {
		err = decodeSettings(ctx, "node.yaml", files["node.yaml"], &node)
		return files, node, err
	}
	var values struct {
		Slim struct {
			Config nodeSettings `yaml:"config"`
		} `yaml:"slim"`
	}
	err = errors.Join(decodeSettings(ctx, "values.yaml", files["values.yaml"], &values), files.addSecrets(files["secret.yaml"]))
	return files, values.Slim.Config, err
}

func decodeSettings(ctx context.Context, name string, content []byte, to any) error {
	if failures, _ := (input.Format{Syntax: input.Nowhere, IgnoreUnknown: true}).Decode(ctx, content, to); len(failures) > 0 {
		return fmt.Errorf("%s: %w", name, failures[0])
	}
	return nil
}

// addSecrets adds the files that the Kubernetes Secrets in a manifest hold.
func (f Files) addSecrets(manifest []byte) error {
	for decoder := yaml.NewDecoder(bytes.NewReader(input.ToUTF8(manifest))); ; {
		var secret struct {
			Data map[string]string `yaml:"data"`
		}
		switch err := decoder.Decode(&secret); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return errors.New("secret.yaml has no Secrets in YAML") // The library's error could quote one.
		}
		for name, encoded := range secret.Data {
			content, err := base64.StdEncoding.DecodeString(encoded)
			if err != nil {
				return fmt.Errorf("secret.yaml: %.80q: %w", name, err)
			}
			f[name] = content
		}
	}
}
