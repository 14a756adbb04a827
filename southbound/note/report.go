package note

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"unicode"

	"github.com/slim-cp/slim-cp/internal/text/shorten"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// MaxReplicas bounds a list of replicas.
	MaxReplicas = 64
	// MaxAddressBytes bounds each address in a list of replicas.
	MaxAddressBytes = 260

	maxVersionBytes, maxFailureBytes, maxUnreachedBytes = 64, 512, 128
)

// BoundedReport returns a copy of a sidecar's report with each text cut to one short line. Both sender
// and receiver call it, since replicas store reports and operators see them.
func BoundedReport(report *slimcppb.SidecarReport) *slimcppb.SidecarReport {
	return &slimcppb.SidecarReport{
		Version:      oneLine(report.GetVersion(), maxVersionBytes),
		WriteFailure: oneLine(report.GetWriteFailure(), maxFailureBytes),
		Guards:       report.GetGuards(),
		Unreached:    oneLine(report.GetUnreached(), maxUnreachedBytes),
	}
}

// OneLine cuts an untrusted text to one short line of printable characters.
func OneLine(text string) string { return oneLine(text, maxFailureBytes) }

func oneLine(text string, limit int) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, shorten.Beginning(text, limit))
}

// WriteFailure describes a failed write of path for a sidecar's report, or returns "" if err is nil. It
// omits the temporary file's name, which would make each retry look like a new failure.
func WriteFailure(path string, err error) string {
	if err == nil {
		return ""
	}
	if cause, ok := errors.AsType[syscall.Errno](err); ok {
		err = cause
	}
	return fmt.Sprintf("%s: %v", path, err)
}
