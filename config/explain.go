package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// anyListener begins the names of the keys that every listener has.
const anyListener = "LISTENER"

// Explain describes a key and the keys below it; "" stands for the whole file. The path may
// have indexes, as in messages: southbound[1].tls.
func Explain(path string) ([]Key, error) {
	path = listIndex.ReplaceAllString(path, "")
	if path == "" {
		return Keys(), nil
	}
	plain := strings.Replace(path, "topology.segments.links.", "topology.links.", 1)
	keys := spelledOut(Keys())
	if found := slices.DeleteFunc(slices.Clone(keys), func(k Key) bool { return !within(k.Name, plain) }); len(found) > 0 {
		return found, nil
	}
	for _, name := range ignoredKeys() {
		if slices.ContainsFunc(spellings(name), func(ignored string) bool { return within(plain, ignored) }) {
			return []Key{{path, "none", "accepted because upstream's files have it; it has no effect"}}, nil
		}
	}
	if at := slices.IndexFunc(keys, func(k Key) bool { return k.mentions(plain) }); at >= 0 {
		return keys[at : at+1], nil
	}
	if replacement, old := newKey(path); old {
		return nil, fmt.Errorf("%s is no longer read: write %s", path, replacement)
	}
	return nil, fmt.Errorf("unknown key %q%s", path, suggestKey(path, keys))
}

// KeyNames returns the paths of the described keys as a file has them.
func KeyNames() []string {
	var names []string
	for _, key := range spelledOut(Keys()) {
		if !within(key.Name, anyListener) {
			names = append(names, key.Name)
		}
	}
	return names
}

// within reports whether a path is that of a section, or below it.
func within(path, section string) bool { return strings.HasPrefix(path+".", section+".") }

// spelledOut repeats the keys of listeners for each place where they may stand.
func spelledOut(keys []Key) []Key {
	var all []Key
	for _, key := range keys {
		for _, name := range spellings(key.Name) {
			all = append(all, Key{name, key.Default, key.Meaning})
		}
	}
	return all
}

func spellings(name string) []string {
	switch rest, shared := strings.CutPrefix(name, anyListener); {
	case !shared:
		return []string{name}
	case within(rest, ".tls"):
		return []string{"northbound" + rest, "southbound" + rest, "cluster" + rest, name}
	default:
		return []string{"northbound" + rest, "southbound" + rest, name}
	}
}

var (
	backquoted = regexp.MustCompile("`[^`]*`")
	keyWord    = regexp.MustCompile(`[\w-]+`)
)

// mentions reports whether a path is below the key, and the key's meaning names the rest of it.
func (k Key) mentions(path string) bool {
	rest, below := strings.CutPrefix(path, k.Name+".")
	if !below {
		return false
	}
	words := keyWord.FindAllString(strings.Join(backquoted.FindAllString(k.Meaning, -1), " "), -1)
	return !slices.ContainsFunc(strings.Split(rest, "."), func(part string) bool { return !slices.Contains(words, part) })
}

// suggestKey is didYouMean for a path, which may also lack its section.
func suggestKey(path string, keys []Key) string {
	known := fields{}
	for _, key := range keys {
		if strings.HasSuffix(key.Name, "."+path) {
			return "; did you mean " + key.Name + "?"
		}
		parts := strings.Split(key.Name, ".")
		for i := range parts {
			known[strings.Join(parts[:i+1], ".")] = ignore
		}
	}
	return didYouMean(path, known)
}
