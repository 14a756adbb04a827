package console

import (
	"context"
	"net/url"
	"slices"

	"github.com/slim-cp/slim-cp/internal/nearest"
	"github.com/slim-cp/slim-cp/internal/troubleshooting"
)

// help returns a section of Troubleshooting. Without the argument "section" it lists all, without their content.
func help(_ context.Context, arguments url.Values) (any, error) {
	all := slices.Clone(troubleshooting.Sections())
	name := arguments.Get("section")
	if name == "" {
		for i := range all {
			all[i].Content = nil
		}
		return all, nil
	}
	if section, ok := troubleshooting.Find(name); ok {
		return section, nil
	}
	return nil, notFound("section", name, nearest.Names(slices.Values(all), func(section troubleshooting.Section) string { return section.Name }))
}
