// Command words fails if Go files below a directory use words of ours where a standard
// term exists: in identifiers, comments or strings. docs/glossary.md has the notions that
// are ours. Files below proto are generated from names that are on the wire.
package main

import (
	_ "embed"
	"fmt"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"
)

// list has a line for each word: the word, a tab, what is used in its place.
//
//go:embed list.txt
var list string

func main() {
	root := "."
	if len(os.Args) > 1 {
		root = os.Args[1]
	}
	found, err := check(root, read(list))
	if err != nil {
		fmt.Fprintln(os.Stderr, "words:", err)
		os.Exit(2)
	}
	for _, finding := range found {
		fmt.Println(finding)
	}
	if len(found) > 0 {
		os.Exit(1)
	}
}

func read(list string) map[string]string {
	instead := map[string]string{}
	for line := range strings.Lines(list) {
		word, better, _ := strings.Cut(strings.TrimSpace(line), "\t")
		instead[word] = better
	}
	return instead
}

// check returns one line for each use of a word.
func check(root string, instead map[string]string) (found []string, err error) {
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "proto" || entry.Name() == "node_modules" || entry.Name() == "venv"):
			return filepath.SkipDir
		case entry.IsDir() || filepath.Ext(path) != ".go":
			return nil
		}
		lines, err := checkFile(path, instead)
		found = append(found, lines...)
		return err
	})
	return found, err
}

func checkFile(path string, instead map[string]string) (found []string, err error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	files := token.NewFileSet()
	var s scanner.Scanner
	s.Init(files.AddFile(path, -1, len(content)), content, nil, scanner.ScanComments)
	for {
		at, kind, text := s.Scan()
		if kind == token.EOF {
			return found, nil
		}
		if kind != token.IDENT && kind != token.COMMENT && kind != token.STRING {
			continue
		}
		for _, word := range split(wireNames.ReplaceAllString(text, "")) {
			for _, form := range []string{word, strings.TrimSuffix(word, "s"), strings.TrimSuffix(word, "d"), strings.TrimSuffix(word, "ed")} {
				if better, refused := instead[form]; refused {
					found = append(found, fmt.Sprintf("%s: %q: say %q", files.Position(at), word, better))
					break
				}
			}
		}
	}
}

// wireNames are two calls between replicas. Older versions know them by these names.
var wireNames = regexp.MustCompile(`\b(ReplicaService_)?(Farewell|Pledge)(_FullMethodName)?\b`)

var letters = regexp.MustCompile(`[A-Za-z]+`)

// split returns the words of a text in lower case; a camel has several.
func split(text string) (words []string) {
	for _, run := range letters.FindAllString(text, -1) {
		begin := 0
		for i, r := range run {
			if i > begin && unicode.IsUpper(r) && unicode.IsLower(rune(run[i-1])) {
				words, begin = append(words, strings.ToLower(run[begin:i])), i
			}
		}
		words = append(words, strings.ToLower(run[begin:]))
	}
	return words
}
