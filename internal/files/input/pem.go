package input

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

const (
	pemBegin         = "-----BEGIN "
	certificateBlock = "CERTIFICATE"
	damagedBlock     = "a PEM block is damaged or incomplete, or its lines are indented or end with CR alone: copy it again, or remove it"
)

// These match the marks of a block, but not those in a comment. In a bundle of several files, a block
// may begin behind a byte order mark, or on the line on which the block before it ends.
var (
	pemStart = regexp.MustCompile(`(?m)(?:^|\r|-----)[\t\pZ\x{feff}]*(-----BEGIN )`)
	pemEnd   = regexp.MustCompile(`(?m)^[\t\pZ]*-----END `)
)

// Block is a block of a PEM file, and the line on which it begins.
type Block struct {
	*pem.Block
	Line int
}

// skippedError reports an unreadable PEM block in a file whose other blocks are usable.
type skippedError struct{ error }

func (e skippedError) Unwrap() error { return e.error }

// IsSkippedBlock reports whether an error only means that a PEM block was skipped. The result returned
// with such an error is usable, and the error is a warning.
func IsSkippedBlock(err error) bool { return errors.As(err, new(skippedError)) }

// ParsePEM returns all blocks of a PEM file. The error names the first damaged block, which pem.Decode
// would skip silently. The intact blocks are returned even then.
func ParsePEM(content []byte) (blocks []Block, err error) {
	text, err := DecodeCredential(content)
	if err != nil {
		return nil, err
	}
	line, from := 1, 0
	for _, next := range append(pemStart.FindAllSubmatchIndex(text, -1), []int{2: len(text)}) {
		part := text[from:next[2]]
		block, rest := pem.Decode(part)
		damagedAt := -1
		if block != nil {
			blocks = append(blocks, Block{block, line})
		} else if bytes.HasPrefix(part, []byte(pemBegin)) {
			damagedAt = 0
		}
		if end := pemEnd.FindIndex(rest); end != nil && damagedAt < 0 { // a block that has lost its beginning
			damagedAt = len(part) - len(rest) + end[0]
		}
		if damagedAt >= 0 && err == nil {
			err = Problem{Line: line + bytes.Count(part[:damagedAt], []byte("\n")), Text: damagedBlock}
		}
		line, from = line+bytes.Count(part, []byte("\n")), next[2]
	}
	// A part in UTF-16 leaves zero bytes, and one in UTF-8 does not survive the decoding of UTF-16.
	if len(blocks) > 0 && (bytes.Contains(text, []byte{0}) || bytes.Count(text, []byte(pemBegin)) < bytes.Count(content, []byte(pemBegin))) {
		err = Problem{Text: "parts of it are in another encoding, so their PEM blocks cannot be read: save each part as UTF-8"}
	}
	return blocks, err
}

// ParseCertificates returns the certificates in a PEM file, and fails if there are none. It ignores
// keys and other blocks. If IsSkippedBlock is true for the error, the result is usable.
func ParseCertificates(content []byte) ([]*x509.Certificate, error) {
	blocks, damage := ParsePEM(content)
	var all []*x509.Certificate
	for _, block := range blocks {
		switch block.Type {
		case certificateBlock, "X509 CERTIFICATE":
			certificate, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				text := fmt.Sprintf("a certificate cannot be read (%v): copy it again, or remove it", err)
				damage = cmp.Or[error](damage, Problem{Line: block.Line, Text: text})
				continue
			}
			all = append(all, certificate)
		case "TRUSTED CERTIFICATE", "PKCS7":
			text := fmt.Sprintf("a block of the type %s cannot be read: convert it to %s with openssl", block.Type, certificateBlock)
			damage = cmp.Or[error](damage, Problem{Line: block.Line, Text: text})
		}
	}
	switch {
	case len(all) > 0 && damage != nil:
		return all, skippedError{damage}
	case len(all) > 0 || damage != nil:
		return all, damage
	}
	if _, err := x509.ParseCertificate(content); err == nil {
		return nil, errors.New(`no PEM certificate in it, but one in DER: convert it with "openssl x509 -inform der"`)
	}
	return nil, errors.New("no PEM certificate in it")
}

// ReadCertificates is Read followed by ParseCertificates. The error names the file.
func ReadCertificates(ctx context.Context, path string) ([]*x509.Certificate, error) {
	content, err := Read(ctx, path, Keys)
	if err != nil {
		return nil, err
	}
	all, err := ParseCertificates(content)
	if err != nil {
		err = ContentError{fmt.Errorf("%s: %w", path, err)}
	}
	return all, err
}

// Pool returns a pool of certificates.
func Pool(certificates []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, certificate := range certificates {
		pool.AddCert(certificate)
	}
	return pool
}

// ParseKeyPair parses a certificate chain and its private key, both in PEM. If IsSkippedBlock is true
// for the error, the result is usable.
func ParseKeyPair(chain, key []byte) (tls.Certificate, error) {
	certificates, err := ParseCertificates(chain)
	blocks, damage := ParsePEM(key)
	switch {
	case err != nil: // Do not wrap err, or a failure would pass IsSkippedBlock even if the key does not match.
		damage = errors.New("the certificate: " + err.Error())
	case damage != nil:
		damage = fmt.Errorf("the key: %w", damage)
	}
	var cleanChain, cleanKey []byte
	for _, certificate := range certificates {
		cleanChain = append(cleanChain, pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: certificate.Raw})...)
	}
	encrypted := false
	for _, block := range blocks {
		encrypted = encrypted || strings.Contains(block.Type+block.Headers["Proc-Type"], "ENCRYPTED")
		cleanKey = append(cleanKey, pem.EncodeToMemory(block.Block)...)
	}
	pair, err := tls.X509KeyPair(cleanChain, cleanKey)
	switch {
	case damage != nil && err == nil:
		err = skippedError{damage}
	case damage != nil:
		err = damage
	case err != nil && encrypted:
		err = errors.New(`the key has a passphrase: remove that with "openssl pkey"`)
	}
	return pair, err
}

// ReadKeyPair is like ParseKeyPair, but reads the chain and the key from files. Both may be in the same file.
func ReadKeyPair(ctx context.Context, chainFile, keyFile string) (pair tls.Certificate, err error) {
	var key []byte
	chain, err := Read(ctx, chainFile, Keys)
	if err == nil {
		key, err = Read(ctx, keyFile, Keys)
	}
	if err == nil {
		pair, err = ParseKeyPair(chain, key)
	}
	if err != nil {
		err = ContentError{fmt.Errorf("certificate %s with key %s: %w", chainFile, keyFile, err)}
	}
	return pair, err
}

// ContentError is the error for a file of certificates or keys that cannot be used.
type ContentError struct{ error }

func (e ContentError) Unwrap() error { return e.error }
