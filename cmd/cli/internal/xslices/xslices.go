package xslices

import "slices"

// Map returns the result of convert for each item.
func Map[From, To any](items []From, convert func(From) To) []To {
	converted := make([]To, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}

// Filter returns a new slice with the entries that are wanted.
func Filter[T any](entries []T, wanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(entries), func(entry T) bool { return !wanted(entry) })
}
