package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// anyListener is the placeholder in a documented key's path that stands for any listener section, as in
// LISTENER.keepalive.
const anyListener = "LISTENER"

// Explain describes a key and the keys below it; "" stands for the whole file. The path may
// have indexes, as in messages: southbound[1].tls.
func Explain(path string) ([]Key, error) {
	path = listIndex.ReplaceAllString(path, "")
	if path == "" {
		return Keys(), nil
	}
	plain := strings.Replace(path, "topology.segments.links.", "topology.links.", 1)
	keys := expandListenerKeys(Keys())
	if found := slices.DeleteFunc(slices.Clone(keys), func(k Key) bool { return !inSection(k.Name, plain) }); len(found) > 0 {
		return found, nil
	}
	for _, name := range ignoredKeys() {
		if slices.ContainsFunc(listenerKeyPaths(name), func(ignored string) bool { return inSection(plain, ignored) }) {
			return []Key{{path, "none", "accepted because upstream's files have it; it has no effect"}}, nil
		}
	}
	if at := slices.IndexFunc(keys, func(k Key) bool { return k.documentsSubkey(plain) }); at >= 0 {
		return keys[at : at+1], nil
	}
	if replacement, old := replacementKey(path); old {
		return nil, fmt.Errorf("%s is no longer read: write %s", path, replacement)
	}
	return nil, fmt.Errorf("unknown key %q%s", path, suggestKey(path, keys))
}

// KeyNames returns the paths of all documented keys, as they are written in a file.
func KeyNames() []string {
	var names []string
	for _, key := range expandListenerKeys(Keys()) {
		if !inSection(key.Name, anyListener) {
			names = append(names, key.Name)
		}
	}
	return names
}

// inSection reports whether a key path is the section itself or lies below it.
func inSection(path, section string) bool { return strings.HasPrefix(path+".", section+".") }

// expandListenerKeys repeats each LISTENER key for every section in which it may appear.
func expandListenerKeys(keys []Key) []Key {
	var all []Key
	for _, key := range keys {
		for _, name := range listenerKeyPaths(key.Name) {
			all = append(all, Key{name, key.Default, key.Meaning})
		}
	}
	return all
}

func listenerKeyPaths(name string) []string {
	switch rest, shared := strings.CutPrefix(name, anyListener); {
	case !shared:
		return []string{name}
	case inSection(rest, ".tls"):
		return []string{"northbound" + rest, "southbound" + rest, "cluster" + rest, name}
	default:
		return []string{"northbound" + rest, "southbound" + rest, name}
	}
}

var (
	backquoted = regexp.MustCompile("`[^`]*`")
	keyWord    = regexp.MustCompile(`[\w-]+`)
)

// documentsSubkey reports whether a path lies below the key, and the key's description names the rest
// of the path in backquotes.
func (k Key) documentsSubkey(path string) bool {
	rest, below := strings.CutPrefix(path, k.Name+".")
	if !below {
		return false
	}
	words := keyWord.FindAllString(strings.Join(backquoted.FindAllString(k.Meaning, -1), " "), -1)
	return !slices.ContainsFunc(strings.Split(rest, "."), func(part string) bool { return !slices.Contains(words, part) })
}

// suggestKey returns a "did you mean" hint for an unknown key path, which may also lack its section.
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
