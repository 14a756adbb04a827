// Command outcomes fails if code in the named packages drops a slot.Next, or makes a zero one. An outcome does
// nothing until the slot gets it, so a dropped one is a request that is never sent.
package main

import (
	"fmt"
	"go/ast"
	"go/types"
	"os"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

func main() {
	found, err := check(os.Args[1:], "/reconciler/internal/slot.Next")
	if err != nil {
		fmt.Fprintln(os.Stderr, "outcomes:", err)
		os.Exit(2)
	}
	for _, finding := range found {
		fmt.Println(finding)
	}
	if len(found) > 0 {
		os.Exit(1)
	}
}

// check returns one line for each mistake with the type whose full name has a suffix.
func check(patterns []string, typeSuffix string) (found []string, err error) {
	loaded, err := packages.Load(&packages.Config{Mode: packages.LoadSyntax}, patterns...)
	if err != nil {
		return nil, err
	}
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return nil, p.Errors[0]
		}
		c := checker{p.TypesInfo, typeSuffix}
		for _, file := range p.Syntax {
			for node := range ast.Preorder(file) {
				if mistake := c.mistake(node); mistake != "" {
					at := p.Fset.Position(node.Pos())
					found = append(found, fmt.Sprintf("%s:%d: %s", at.Filename, at.Line, mistake))
				}
			}
		}
	}
	return found, nil
}

type checker struct {
	info       *types.Info
	typeSuffix string
}

const (
	dropped = "an outcome is dropped: return it, or give it to Slot.Follow"
	zero    = "an outcome may be zero: return one that package slot has made"
)

// mistake says what is wrong with one node of the syntax, "" if nothing is.
func (c checker) mistake(node ast.Node) string {
	switch node := node.(type) {
	case *ast.ExprStmt:
		return c.ifHasOutcome(node.X, dropped)
	case *ast.GoStmt:
		return c.ifHasOutcome(node.Call, dropped)
	case *ast.DeferStmt:
		return c.ifHasOutcome(node.Call, dropped)
	case *ast.AssignStmt:
		for i, target := range node.Lhs {
			if name, ok := target.(*ast.Ident); ok && name.Name == "_" && c.isOutcome(c.assigned(node, i)) {
				return dropped
			}
		}
	case *ast.CompositeLit:
		if len(node.Elts) == 0 {
			return c.ifHasOutcome(node, zero)
		}
	case *ast.ValueSpec:
		if len(node.Values) == 0 && node.Type != nil {
			return c.ifHasOutcome(node.Type, zero)
		}
	case *ast.FuncType:
		if c.namesOutcome(node.Results) {
			return zero
		}
	}
	return ""
}

// namesOutcome reports whether an outcome is a named result. That begins as zero, which a bare return hands out.
func (c checker) namesOutcome(results *ast.FieldList) bool {
	return results != nil && slices.ContainsFunc(results.List, func(result *ast.Field) bool {
		return len(result.Names) > 0 && c.isOutcome(c.info.TypeOf(result.Type))
	})
}

// assigned returns the type of the value that goes to one place of an assignment.
func (c checker) assigned(assignment *ast.AssignStmt, place int) types.Type {
	if len(assignment.Rhs) == len(assignment.Lhs) {
		return c.info.TypeOf(assignment.Rhs[place])
	}
	if results, ok := c.info.TypeOf(assignment.Rhs[0]).(*types.Tuple); ok {
		return results.At(place).Type()
	}
	return nil
}

func (c checker) ifHasOutcome(expression ast.Expr, mistake string) string {
	of := c.info.TypeOf(expression)
	if results, ok := of.(*types.Tuple); ok {
		for result := range results.Variables() {
			if c.isOutcome(result.Type()) {
				return mistake
			}
		}
	}
	if c.isOutcome(of) {
		return mistake
	}
	return ""
}

func (c checker) isOutcome(of types.Type) bool {
	named, ok := of.(*types.Named)
	return ok && strings.HasSuffix(named.String(), c.typeSuffix)
}
