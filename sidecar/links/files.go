package links

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/files/input"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// These are the TLS files that the node's outbound_clients setting refers to.
const (
	certificateFile = "link.pem"
	keyFile         = "link.key"
	neighboursFile  = "neighbours.pem"
)

const (
	// trialFile is the temporary file with which checkWritable tests the directory.
	trialFile = "link.trial"
	// keyPairBytes is an upper bound on the size of a key and its certificate.
	keyPairBytes = 2 << 10
)

// tlsFiles manages the TLS files with which the node dials. All contents are in PEM.
type tlsFiles struct {
	dir    string
	mode   fs.FileMode
	caFile string

	certificate, key             []byte
	trustAnchorsPEM, extraCAsPEM []byte
	// writeFailures describes each file that the last write could not replace, and why.
	writeFailures []string
}

// loadAnchors loads the neighbours' trust anchors that an earlier run has written. A restarted node
// needs them if its replica has no leader: that replica commands it to dial its links, but sends no
// list of neighbours.
func (f *tlsFiles) loadAnchors() {
	text, _ := f.read(neighboursFile) // A missing file means that no neighbour was trusted.
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil && linkkey.IsAnchor(certificate) {
			f.trustAnchorsPEM = appendCertificate(f.trustAnchorsPEM, block.Bytes)
		}
	}
}

func (f *tlsFiles) setCertificate(certificate tls.Certificate) error {
	private, err := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
	if err != nil {
		return fmt.Errorf("encode the link key: %w", err)
	}
	f.certificate = appendCertificate(nil, certificate.Certificate[0])
	f.key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})
	return nil
}

// setAnchors builds a trust anchor for each public key of each neighbour that has host names to dial.
// It skips invalid keys, and returns their errors.
func (f *tlsFiles) setAnchors(own *linkkey.Key, neighbours []*slimcppb.Neighbour) (problems error) {
	f.trustAnchorsPEM = nil
	add := func(group string, public []byte, hosts []string) {
		if anchor, err := own.Anchor(public, hosts); err != nil {
			problems = errors.Join(problems, fmt.Errorf("group %q: %w", group, err))
		} else {
			f.trustAnchorsPEM = appendCertificate(f.trustAnchorsPEM, anchor)
		}
	}
	add("", own.Public(), nil) // This anchor is valid for no host. It keeps the file from being empty.
	for _, neighbour := range neighbours {
		if len(neighbour.GetHosts()) > 0 {
			for _, public := range neighbour.GetKeys() {
				add(neighbour.GetGroup(), public, neighbour.GetHosts())
			}
		}
	}
	return problems
}

// write replaces the files whose content has changed. If ca_file cannot be read, the CAs last read from it stay.
func (f *tlsFiles) write(ctx context.Context) error {
	unread := f.readCAs(ctx)
	f.writeFailures = nil
	return errors.Join(unread, f.replace(keyFile, f.key), f.replace(certificateFile, f.certificate),
		f.replace(neighboursFile, slices.Concat(f.trustAnchorsPEM, f.extraCAsPEM)))
}

func (f *tlsFiles) readCAs(ctx context.Context) error {
	if f.caFile == "" {
		return nil
	}
	cas, err := input.ReadCertificates(ctx, f.caFile)
	if err != nil && !input.IsSkippedBlock(err) { // An unreadable PEM block was already logged at startup.
		return fmt.Errorf("links.ca_file: %w", err)
	}
	f.extraCAsPEM = nil
	for _, ca := range cas {
		f.extraCAsPEM = appendCertificate(f.extraCAsPEM, ca.Raw)
	}
	return nil
}

func (f *tlsFiles) read(name string) ([]byte, error) {
	return input.ReadFound(context.Background(), filepath.Join(f.dir, name), input.Keys)
}

func (f *tlsFiles) replace(name string, content []byte) error {
	path := filepath.Join(f.dir, name)
	err := filecall.Run(f.dir, filecall.Timeout, func() error {
		if present, err := f.read(name); err == nil && bytes.Equal(present, content) {
			return nil
		}
		return durable.Replace(path, func(file *os.File) error {
			_, err := file.Write(content)
			return errors.Join(err, file.Chmod(f.mode))
		})
	})
	if err != nil {
		f.writeFailures = append(f.writeFailures, note.WriteFailure(path, err))
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// checkWritable checks that the files of a new key could be written, without changing any of them.
func (f *tlsFiles) checkWritable() error {
	path, size := filepath.Join(f.dir, trialFile), len(f.trustAnchorsPEM)+len(f.extraCAsPEM)+keyPairBytes
	return filecall.Run(f.dir, filecall.Timeout, func() error {
		err := durable.Replace(path, func(file *os.File) error {
			_, err := file.Write(make([]byte, size))
			return err
		})
		if err != nil {
			return err
		}
		return os.Remove(path)
	})
}

// hasKey reports whether the node's key file already contains key.
func (f *tlsFiles) hasKey(key *linkkey.Key) bool {
	certificate, err := key.Certificate("")
	var wanted tlsFiles
	if err != nil || wanted.setCertificate(certificate) != nil {
		return false
	}
	present, _ := f.read(keyFile) // A file that cannot be read has to be written.
	return bytes.Equal(present, wanted.key)
}

func appendCertificate(text, der []byte) []byte {
	return append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
}
