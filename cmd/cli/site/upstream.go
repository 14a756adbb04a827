package site

// The release of upstream's SLIM node that the guides and the generated files use: its version, its
// Rust crate and its image. Upstream builds an image for each release of the crate. The Python package
// slim-bindings is numbered separately, and its versions match no image.
const (
	NodeVersion = "3.6.1"
	NodeCrate   = "agntcy-slim@" + NodeVersion
	NodeImage   = "ghcr.io/agntcy/slim:" + NodeVersion
)

// NodeVersion returns the constant NodeVersion, for use in templates.
func (layout) NodeVersion() string { return NodeVersion }
