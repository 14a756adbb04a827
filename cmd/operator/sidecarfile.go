package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/internal/sidecar/credential"
	"github.com/slim-cp/slim-cp/internal/sidecar/links"
)

// sidecarFile holds the settings of a sidecar. Controller and Auth have the keys of a node's file.
type sidecarFile struct {
	Dir        string `yaml:"dir"`
	Listen     string `yaml:"listen"`
	Admin      string `yaml:"admin"`
	LogLevel   string `yaml:"log_level"`
	LogFormat  string `yaml:"log_format"`
	Controller struct {
		Endpoint   string            `yaml:"endpoint"`
		TLS        sidecarTLS        `yaml:"tls"`
		Auth       credential.Login  `yaml:"auth"`
		Proxy      *proxySettings    `yaml:"proxy"`
		ServerName string            `yaml:"server_name"`
		Origin     string            `yaml:"origin"`
		Headers    map[string]string `yaml:"headers"`
	} `yaml:"controller"`
	Auth  credential.Registration `yaml:"auth"`
	Links links.Settings          `yaml:"links"`
}

// sidecarTLS is tlsSettings with SPIRE as a further source.
type sidecarTLS struct {
	Insecure            bool  `yaml:"insecure"`
	InsecureSkipVerify  bool  `yaml:"insecure_skip_verify"`
	IncludeSystemCAPool *bool `yaml:"include_system_ca_certs_pool"`
	CASource            struct {
		Given caSource         `yaml:",inline"`
		SPIRE credential.SPIRE `yaml:",inline"`
	} `yaml:"ca_source"`
	Source struct {
		Given keyPairSource    `yaml:",inline"`
		SPIRE credential.SPIRE `yaml:",inline"`
	} `yaml:"source"`
}

// parseSidecarFile reads what the references of a file stand for now.
func parseSidecarFile(ctx context.Context, path string, text []byte) (file sidecarFile, doubts []string, err error) {
	document, err := input.YAML(text, input.Settings)
	if err != nil || document == nil {
		return file, nil, err
	}
	references := clientFile{path: path, doubts: doubtsAbout(path, document)}
	if err := references.substitute(ctx, document, new(maxReferred)); err != nil {
		return file, nil, err
	}
	err = decodeStrictly(document, &file) // A misspelled key could turn TLS off.
	return file, references.doubts, err
}

// settings puts what SPIRE says in the place of its sources. Unless ask is set it only checks them.
func (s sidecarTLS) settings(ctx context.Context, ask bool) (tlsSettings, error) {
	settings := tlsSettings{
		Insecure: s.Insecure, InsecureSkipVerify: s.InsecureSkipVerify, IncludeSystemCAPool: s.IncludeSystemCAPool,
		CASource: s.CASource.Given, Source: s.Source.Given,
	}
	var ofAuthorities, ofCertificate error
	if settings.CASource.Type == "spire" {
		if settings.CASource, ofAuthorities = (caSource{}), s.CASource.SPIRE.Check(); ask {
			settings.CASource.Type = "pem"
			_, _, settings.CASource.Data, ofAuthorities = s.CASource.SPIRE.PEM(ctx)
		}
	}
	if settings.Source.Type == "spire" {
		if settings.Source, ofCertificate = (keyPairSource{}), s.Source.SPIRE.Check(); ask {
			settings.Source.Type = "pem"
			settings.Source.Cert, settings.Source.Key, _, ofCertificate = s.Source.SPIRE.PEM(ctx)
		}
	}
	return settings, errors.Join(ofAuthorities, ofCertificate)
}

// replicas returns the first replica, and the addresses of all. They share the other settings.
func (f sidecarFile) replicas(ctx context.Context, ask bool) (first endpoint, addresses []string, err error) {
	c := f.Controller
	if c.Endpoint == "" {
		return first, nil, usageErrorf("no replica is named: give --server, or controller.endpoint in the file of --config")
	}
	client := clientFile{path: "controller", Endpoint: c.Endpoint, ServerName: c.ServerName, Origin: c.Origin, Proxy: c.Proxy}
	if client.TLS, err = c.TLS.settings(ctx, ask); err != nil {
		return first, nil, fmt.Errorf("controller.tls: %w", err)
	}
	common := endpoint{userAgent: "slim-cp-sidecar", headers: c.Headers}
	if common.authority, err = client.authority(); err != nil {
		return first, nil, err
	}
	all, err := new(connectionFlags).resolveServers(ctx, common, client, "")
	if err != nil {
		return first, nil, err
	}
	for _, each := range all {
		if (each.tls == nil) != (all[0].tls == nil) || len(all) > 1 && strings.HasPrefix(each.address, unixScheme) {
			return first, nil, errors.New("controller.endpoint: all addresses must have the same scheme")
		}
		addresses = append(addresses, each.address)
	}
	if all[0].tls == nil && c.TLS.CASource.Given.Type+c.TLS.Source.Given.Type != "" {
		return first, nil, errors.New("controller.tls names certificates, but the endpoint is plaintext: write https://, and leave out insecure")
	}
	return all[0], addresses, nil
}
