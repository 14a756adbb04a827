package console

import (
	"context"
	"net/url"
	"slices"

	"github.com/slim-cp/slim-cp/internal/text/nearest"
	"github.com/slim-cp/slim-cp/northbound/troubleshooting"
)

// troubleshootingQuery returns the section of the troubleshooting manual that the URL argument
// "section" names. Without that argument it lists all sections, without their content.
func troubleshootingQuery(_ context.Context, arguments url.Values) (any, error) {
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
