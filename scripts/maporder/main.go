// Command maporder fails if code in the named packages iterates over a Go map.
// The order of a map differs between replicas, so code that Apply runs must not
// depend on it. Sorting the keys first is accepted:
//
//	for _, key := range slices.Sorted(maps.Keys(m)) {
//
// and so is a loop whose line, or the one above, says why the order does not
// matter: "// any order: REASON".
package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"strings"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"
)

const accepted = "any order: "

func main() {
	found, err := check(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "maporder:", err)
		os.Exit(2)
	}
	for _, finding := range found {
		fmt.Println(finding)
	}
	if len(found) > 0 {
		os.Exit(1)
	}
}

// check returns one line for each iteration over a map.
func check(patterns []string) (found []string, err error) {
	loaded, err := packages.Load(&packages.Config{Mode: packages.LoadSyntax}, patterns...)
	if err != nil {
		return nil, err
	}
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return nil, p.Errors[0]
		}
		for _, file := range p.Syntax {
			reasons := reasonLines(p.Fset, file)
			for _, position := range iterations(file, p.TypesInfo) {
				if at := p.Fset.Position(position); !reasons[at.Line] && !reasons[at.Line-1] {
					found = append(found, fmt.Sprintf("%s:%d: iterates over a map: sort the keys, or write \"// %sREASON\"", at.Filename, at.Line, accepted))
				}
			}
		}
	}
	return found, nil
}

// reasonLines returns the lines whose comment says why the order is no matter.
func reasonLines(files *token.FileSet, file *ast.File) map[int]bool {
	lines := map[int]bool{}
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if strings.Contains(comment.Text, accepted) {
				lines[files.Position(group.End()).Line] = true
			}
		}
	}
	return lines
}

// iterations returns where a map is ranged over, or its keys or values are
// taken without being sorted at once.
func iterations(file *ast.File, info *types.Info) []token.Pos {
	var found []token.Pos
	sorted := map[ast.Expr]bool{}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.RangeStmt:
			if _, isMap := info.TypeOf(node.X).Underlying().(*types.Map); isMap {
				found = append(found, node.Pos())
			}
		case *ast.CallExpr:
			called, ok := typeutil.Callee(info, node).(*types.Func)
			if !ok {
				return true
			}
			switch called.FullName() {
			case "slices.Sorted", "slices.SortedFunc":
				sorted[node.Args[0]] = true // visited after this, its parent
			case "maps.Keys", "maps.Values", "maps.All":
				if !sorted[node] {
					found = append(found, node.Pos())
				}
			}
		}
		return true
	})
	return found
}
