package consoleproxy

import (
	"errors"
	"fmt"
	"html"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// forwardingPage sends the browser on to a URL, and leaves no entry in its history.
const forwardingPage = `<!doctype html>
<meta charset="utf-8">
<meta name="referrer" content="no-referrer">
<meta http-equiv="refresh" content="0; url=%[1]s">
<title>slim-cp</title>
<a href="%[1]s">Open the console</a>
`

var errNoDisplay = errors.New("there is no display, and BROWSER is not set")

// Launch opens a URL in the user's browser, without showing it in the list of processes. It does not wait
// for the browser: failed is told why none has opened. The caller calls remove when the URL is of no more use.
func Launch(address string, failed func(error)) (remove func()) {
	program, err := browserCommand()
	if err != nil {
		failed(err)
		return func() {}
	}
	folder, err := os.MkdirTemp("", "slim-cp-console-") // Only its owner can enter it.
	if err != nil {
		failed(err)
		return func() {}
	}
	if err := start(program, filepath.Join(folder, "open.html"), address, failed); err != nil {
		failed(err)
	}
	return func() { _ = os.RemoveAll(folder) } // What is left has a secret that no longer works.
}

// start writes the forwarding page, and starts the browser with it.
func start(program []string, page, address string, failed func(error)) error {
	if err := os.WriteFile(page, fmt.Appendf(nil, forwardingPage, html.EscapeString(address)), 0o600); err != nil {
		return err
	}
	file := url.URL{Scheme: "file", Path: page}
	browser := exec.Command(program[0], append(program[1:], file.String())...) //nolint:gosec // The user has named the program.
	detach(browser)
	if err := browser.Start(); err != nil {
		return err
	}
	go func() {
		if err := browser.Wait(); err != nil {
			failed(fmt.Errorf("%s: %w", program[0], err))
		}
	}()
	return nil
}

// browserCommand returns a program and its arguments, after which a URL follows.
func browserCommand() ([]string, error) {
	named := os.Getenv("BROWSER")
	if _, err := exec.LookPath(named); err == nil { // Its path may have spaces.
		return []string{named}, nil
	}
	switch words := strings.Fields(named); {
	case len(words) > 0:
		return words, nil
	case runtime.GOOS == "darwin":
		return []string{"open"}, nil
	case os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "":
		return nil, errNoDisplay // xdg-open would start a text browser, which cannot show the console.
	}
	return []string{"xdg-open"}, nil
}
