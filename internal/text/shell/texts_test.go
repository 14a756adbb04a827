package shell_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// This file reads the texts of the product's Go source, for source_test.go.

const (
	root = "../../.."
	// hole stands in a text for a value that is known only at run time.
	hole = "…value…"
)

var formatVerb = regexp.MustCompile(`%[-+#0-9.*\[\]]*[a-zA-Z]`)

// source is parsed Go code.
type source struct {
	positions *token.FileSet
	files     []*ast.File
	// constants has the expression of each constant, by "package.name".
	constants map[string]ast.Expr
}

func newSource() *source {
	return &source{positions: token.NewFileSet(), constants: map[string]ast.Expr{}}
}

// productFiles returns the files below some folders whose names match a pattern, without tests and their data.
func productFiles(t *testing.T, folder string, name *regexp.Regexp) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join(root, folder), func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "dist", "proto", "scripts", "test", "testdata"}, entry.Name()):
			return fs.SkipDir
		case name.MatchString(path) && !entry.IsDir() && !strings.HasSuffix(path, "_test.go"):
			paths = append(paths, path)
		}
		return nil
	})
	if err != nil || len(paths) == 0 {
		t.Fatalf("%s has %d files like %s: %v", folder, len(paths), name, err)
	}
	return paths
}

// add parses a file. If code is nil, it reads the file at path.
func (s *source) add(path string, code any) {
	file := must.Value(parser.ParseFile(s.positions, path, code, parser.SkipObjectResolution))
	s.files = append(s.files, file)
	for _, declaration := range file.Decls {
		if group, ok := declaration.(*ast.GenDecl); ok && group.Tok == token.CONST {
			for _, spec := range group.Specs {
				for i, value := range spec.(*ast.ValueSpec).Values {
					s.constants[file.Name.Name+"."+spec.(*ast.ValueSpec).Names[i].Name] = value
				}
			}
		}
	}
}

// text returns what a sum of strings in a package spells, with a hole for each part that is no constant.
func (s *source) text(pkg string, expression ast.Expr) string {
	switch e := expression.(type) {
	case *ast.BasicLit:
		if e.Kind == token.STRING {
			return must.Value(strconv.Unquote(e.Value))
		}
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return s.text(pkg, e.X) + s.text(pkg, e.Y)
		}
	case *ast.ParenExpr:
		return s.text(pkg, e.X)
	case *ast.Ident:
		if value, ok := s.constants[pkg+"."+e.Name]; ok {
			return s.text(pkg, value)
		}
	case *ast.SelectorExpr:
		if other, ok := e.X.(*ast.Ident); ok {
			return s.text(other.Name, e.Sel)
		}
	case *ast.CallExpr:
		if isCommandCall(e) {
			return "slim-cp COMMAND" // so that a value which is appended to it is found
		}
	}
	return hole
}

func isCommandCall(node ast.Node) bool {
	call, ok := node.(*ast.CallExpr)
	return ok && nameOf(call.Fun) == "shell.Command"
}

// nameOf returns "f" or "x.f" for the function of a call, and "" for anything more complex.
func nameOf(function ast.Expr) string {
	switch f := function.(type) {
	case *ast.Ident:
		return f.Name
	case *ast.SelectorExpr:
		return nameOf(f.X) + "." + f.Sel.Name
	}
	return ""
}
