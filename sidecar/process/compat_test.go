//go:build compat

package process

import (
	"reflect"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/compat"
)

// A sidecar does not start with a key that it does not know.
func TestCompatSidecarKeys(t *testing.T) {
	surface := compat.Surface{}
	addKeys(surface, "sidecar", reflect.TypeFor[configFile]())
	surface.Keeps(t, "sidecar-configuration")
}

func addKeys(surface compat.Surface, path string, section reflect.Type) {
	if section.Kind() == reflect.Pointer {
		section = section.Elem()
	}
	if section.Kind() != reflect.Struct {
		return
	}
	for field := range section.Fields() {
		if key, option, _ := strings.Cut(field.Tag.Get("yaml"), ","); option == "inline" {
			addKeys(surface, path, field.Type)
		} else if key != "" {
			surface.Add(path, key)
			addKeys(surface, path+"."+key, field.Type)
		}
	}
}
