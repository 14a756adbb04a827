package site_test

import (
	"testing"

	"github.com/slim-cp/slim-cp/internal/site"
)

func TestTagTellsTheKindOfAnImage(t *testing.T) {
	const digest = "@sha256:0123456789abcdef"
	for want, images := range map[site.ImageKind][]string{
		site.ImageUnknown: {
			"", "slim-cp", "slim-cp:latest", "slim-cp:a81c7be", "registry:5000/slim-cp", "10.0.3.1:5000/slim-cp", "slim-cp" + digest,
			"slim-cp:0.2.0", "team/sidecar:0.1.7", "sidecar:v0.0.1", // No release with such a number has a sidecar.
		},
		site.ImageWithoutMTLS:  {"slim-cp:0.3.0", "slim-cp:v0.3.1", "slim-cp:0.3", "registry:5000/slim-cp:0.3.0-dev.7.gabc", "slim-cp:0.3.0" + digest},
		site.ImageWithoutHooks: {"slim-cp:0.4.0", "slim-cp:0.4.0-arm64"},
		site.ImageCurrent:      {"slim-cp:0.5.0", "slim-cp:0.30.0", "slim-cp:1.0.0", "slim-cp:2026.3"},
	} {
		for _, image := range images {
			if got := (site.Site{Image: image}).ImageKind(); got != want {
				t.Errorf("%q is of kind %d, want %d", image, got, want)
			}
		}
	}
}
