package shell_test

import (
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	programs = `slim-cp|slimctl|slim-node|slim|kubectl|helm|systemctl|journalctl|docker|sudo|ssh|scp|openssl|curl|git|cargo|aws|` +
		`rm|mv|cp|cd|ls|cat|grep|mkdir|chown|chmod|umask`
	// nouns begin the commands of slim-cp that a sentence may name without the program.
	nouns = `cluster|config|context|eviction|explain|group|invitation|link|name|node|route|segment|snapshot|topology`
	// arguments go on until the punctuation of a sentence.
	arguments = `(?:[^"` + "`" + `\n;,:().]|[,:.]\S)*`
)

// commandWithValue matches a text that puts a value into a command, or ends where one would be appended.
var commandWithValue = regexp.MustCompile(strings.Join([]string{
	`(?:^|[\s"(` + "`" + `])(?:` + programs + `) (?:` + arguments + hole + `|` + arguments + ` $|$)`,
	`["` + "`" + `](?:` + nouns + `) [a-z]` + arguments + hole,
	`"[a-z][\w-]* ` + arguments + hole + arguments + `"`, // any program, between the double quotes of a sentence
	`[\s"]--[a-z][a-z-]*[ =](?:` + hole + `|$)`,          // An option that begins a text is the subject of an error.
	`\b[A-Z][A-Z_]+=` + hole + ` `,
	`(?:^|\s)install -` + arguments + hole,
}, "|"))

// alteringFunction matches the names of functions whose result no longer names the value that they were given.
var alteringFunction = regexp.MustCompile(`(?i)shorten|printable|quote|joinFirstFew`)

// bypasses returns the places where code puts a value into a command without Command, or undoes that function's work.
func (s *source) bypasses() (found []string) {
	for _, file := range s.files {
		report := func(node ast.Node, problem string) {
			if problem != "" {
				found = append(found, fmt.Sprintf("%s: %s", s.positions.Position(node.Pos()), problem))
			}
		}
		checked := map[ast.Node]bool{} // formats of Command, and parts of larger sums
		ast.Inspect(file, func(node ast.Node) bool {
			switch n := node.(type) {
			case *ast.CallExpr:
				if isCommandCall(n) {
					checked[n.Args[0]] = true
					report(n, s.misuseOfCommand(file.Name.Name, n))
				} else {
					report(n, s.misuseOfResult(file.Name.Name, n))
				}
			case *ast.BinaryExpr:
				if n.Op == token.ADD {
					checked[n.X], checked[n.Y] = true, true
				}
			}
			switch node.(type) {
			case *ast.BasicLit, *ast.BinaryExpr:
				if !checked[node] {
					report(node, bypassIn(s.text(file.Name.Name, node.(ast.Expr))))
				}
			}
			return true
		})
	}
	return found
}

// lookalikes are the texts that match commandWithValue, and are no commands.
var lookalikes = []string{
	"slim-cp %x", "slim-cp fingerprint " + hole, "slim-cp digest " + hole, "slim-cp link key 1/%d/%s", // inputs of hashes
	"slim-cp " + hole + " " + hole, "slim-cp ", // the name of a CA, and a user agent
	"use a context with your credentials, or sudo for " + hole,
}

func bypassIn(text string) string {
	withHoles := formatVerb.ReplaceAllString(strings.ReplaceAll(text, "%d", "0"), hole) // A number needs no quotes.
	if command := commandWithValue.FindString(withHoles); command != "" && !slices.Contains(lookalikes, text) {
		return fmt.Sprintf("build %q with shell.Command", command)
	}
	return ""
}

// misuseOfCommand says what is wrong with a call of Command, or returns "".
func (s *source) misuseOfCommand(pkg string, call *ast.CallExpr) string {
	format, values := s.text(pkg, call.Args[0]), call.Args[1:]
	verbs := formatVerb.FindAllString(format, -1)
	if len(verbs) != len(values) || strings.Count(format, "%s") != len(values) {
		return fmt.Sprintf("%q needs one %%s for each of its %d values, and no other verb", format, len(values))
	}
	pieces := strings.Split(format, "%s")
	for _, before := range pieces[:len(values)] {
		if strings.Count(before, `"`)%2 == 1 || strings.Count(before, "'")%2 == 1 {
			return fmt.Sprintf("%q has a value between quotes", format)
		}
	}
	for _, value := range values {
		for node := range ast.Preorder(value) {
			if inner, ok := node.(*ast.CallExpr); ok && alteringFunction.MatchString(nameOf(inner.Fun)) {
				return "pass the value as it is, without " + nameOf(inner.Fun)
			}
		}
	}
	return ""
}

// misuseOfResult says how a call spoils a result of Command among its arguments, or returns "".
func (s *source) misuseOfResult(pkg string, call *ast.CallExpr) string {
	at := slices.IndexFunc(call.Args, func(argument ast.Expr) bool { return isCommandCall(argument) })
	if at >= 0 && alteringFunction.MatchString(nameOf(call.Fun)) {
		return nameOf(call.Fun) + " can undo the quoting of a command"
	}
	for i := range at {
		verbs := formatVerb.FindAllString(s.text(pkg, call.Args[i]), -1)
		if own := at - i - 1; own < len(verbs) && verbs[own] != "%s" {
			return verbs[own] + " can undo the quoting of a command"
		}
	}
	return ""
}

func TestEveryCommandWithAValueIsBuiltByCommand(t *testing.T) {
	product := newSource()
	for _, path := range productFiles(t, ".", regexp.MustCompile(`\.go$`)) {
		product.add(path, nil)
	}
	for _, bypass := range product.bypasses() {
		t.Error(bypass)
	}
}

func TestTheCheckOfTheSourceFindsEachKindOfBypass(t *testing.T) {
	for code, want := range map[string]int{
		"remedy(`run \"slim-cp node forget %s\"`, id)":                              1,
		"remedy(`run \"node forget %[1]s\"`, id)":                                   1,
		"remedy(`run \"newtool --now %v\" first`, id)":                              1,
		`fail("it is full: run rm -r %q", path)`:                                    1,
		`fail("repeat it with --dir %s", path)`:                                     1,
		`print("kubectl delete pod " + name + " --wait")`:                           1,
		`print(forget + id)`:                                                        1,
		`fmt.Sprint("systemctl restart ", unit)`:                                    1,
		`printf("SLIM_CP_CONTEXT=%s slim-cp whoami", name)`:                         1,
		`fail("%s: run %q", id, shell.Command("rm %s", id))`:                        1,
		`fail("run %.40s", shell.Command("rm %s", id))`:                             1,
		`shorten.Middle(shell.Command("rm %s", id), 40)`:                            1,
		`shell.Command("rm %s", shortenValue(id))`:                                  1,
		`shell.Command("rm '%s'", id)`:                                              1,
		`shell.Command("rm %s %v", id, id)`:                                         1,
		`shell.Command("rm %s", id) + " " + other`:                                  1,
		"fail(`%q: run \"%s\"`, id, shell.Command(\"slim-cp node forget %s\", id))": 0,
		"fail(`%s: run \"slim-cp status\", and look for %s`, id, id)":               0,
		`fail("--port %s: accepted is a number", port)`:                             0,
	} {
		sample := newSource()
		sample.add("sample.go", "package p; const forget = `slim-cp node` + ` forget`; var _ = "+code)
		if found := sample.bypasses(); len(found) != want {
			t.Errorf("%s: found %q, want %d", code, found, want)
		}
	}
}
