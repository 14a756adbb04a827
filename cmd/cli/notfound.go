package cli

import (
	"cmp"
	"fmt"
	"iter"

	"github.com/slim-cp/slim-cp/internal/text/nearest"
)

// notFound returns the error for an unknown node or group, with a suggestion from the known names.
func notFound(noun, name string, known iter.Seq[string]) error {
	return fmt.Errorf("%s %s not found%s", noun, name, cmp.Or(nearest.Hint(name, known), `: see "`+noun+` list"`))
}
