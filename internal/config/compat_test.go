//go:build compat

package config

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/compat"
)

func TestCompatKeys(t *testing.T) {
	surface := compat.Surface{}
	for _, path := range decodedKeys() {
		section, key := "the file", path
		if dot := strings.LastIndex(path, "."); dot >= 0 {
			section, key = path[:dot], path[dot+1:]
		}
		surface.Add(section, key)
	}
	surface.Keeps(t, "configuration")
}
