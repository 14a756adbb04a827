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

// forwardingPage is an HTML page that redirects the browser to a URL, and leaves no entry in its history.
const forwardingPage = `<!doctype html>
<meta charset="utf-8">
<meta name="referrer" content="no-referrer">
<meta http-equiv="refresh" content="0; url=%[1]s">
<title>slim-cp</title>
<a href="%[1]s">Open the console</a>
`

var errNoDisplay = errors.New("there is no display, and BROWSER is not set")

// Launch opens a URL in the user's browser, without showing the URL in the process list. It does not
// wait for the browser, and calls failed if the browser fails. The caller calls remove, which deletes
// the forwarding page, when it has finished with the URL.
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
	if err := startBrowser(program, filepath.Join(folder, "open.html"), address, failed); err != nil {
		failed(err)
	}
	return func() { _ = os.RemoveAll(folder) } // A leftover file is harmless: its secret has expired.
}

// startBrowser writes the forwarding page, and starts the browser with it.
func startBrowser(program []string, page, address string, failed func(error)) error {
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

// browserCommand returns the browser's program and arguments, to which the caller appends a URL.
func browserCommand() ([]string, error) {
	named := os.Getenv("BROWSER")
	if _, err := exec.LookPath(named); err == nil { // BROWSER may be one path that contains spaces.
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
