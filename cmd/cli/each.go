package cli

import "slices"

// mapSlice returns the result of convert for each item.
func mapSlice[From, To any](items []From, convert func(From) To) []To {
	converted := make([]To, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}

// filterSlice returns a new slice with the entries that are wanted.
func filterSlice[T any](entries []T, wanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(entries), func(entry T) bool { return !wanted(entry) })
}
