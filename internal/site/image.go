package site

import (
	"regexp"
	"strconv"
	"strings"
)

// The minor versions of 0.x that introduced the sidecar, its settings for links with mTLS, and the
// hooks that the Helm chart uses.
const (
	sidecarMinor = 3
	mtlsMinor    = 4
	hooksMinor   = 5
)

// versionTag matches the end of an image whose tag begins like 0.3.0, v0.3 or 0.3.0-dev.7.
var versionTag = regexp.MustCompile(`:v?(\d{1,6})\.(\d{1,6})(?:[._-][^:/]*)?$`)

// ImageKind classifies a sidecar's image by the features that it supports, as far as its tag shows.
type ImageKind int

// The kinds of images. An image of unknown version gets the files of a current image.
const (
	ImageUnknown ImageKind = iota
	ImageWithoutMTLS
	ImageWithoutHooks
	ImageCurrent
)

// ImageKind returns the kind of the sidecar's image.
func (s Site) ImageKind() ImageKind {
	tagged, _, _ := strings.Cut(s.Image, "@")
	version := versionTag.FindStringSubmatch(tagged)
	if version == nil {
		return ImageUnknown
	}
	major, _ := strconv.Atoi(version[1]) // The pattern matches at most six digits, so parsing cannot fail.
	minor, _ := strconv.Atoi(version[2])
	switch {
	case major > 0 || minor >= hooksMinor:
		return ImageCurrent
	case minor >= mtlsMinor:
		return ImageWithoutHooks
	case minor >= sidecarMinor:
		return ImageWithoutMTLS
	}
	return ImageUnknown // No release below 0.3 has a sidecar, so the tag must be the user's own numbering.
}

// HasOldLayout reports whether the site gets the files of version 0.3.0, because its image predates
// mTLS. The node then trusts link-ca.pem itself, and a hub has its port on the chart's Service. Version
// 0.3.0 had no files for a hub without its own certificate, so such a hub gets the current files.
func (s Site) HasOldLayout() bool {
	return s.ImageKind() == ImageWithoutMTLS && s.LinkListen == ""
}

// HasMTLS reports whether the node dials its links with mTLS, using the certificate files of its sidecar.
func (s Site) HasMTLS() bool { return s.Sidecar != "" && !s.HasOldLayout() }
