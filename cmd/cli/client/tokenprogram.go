package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"time"
)

const (
	// loginTimeout bounds a run of --token-command. It is long, since a person may have to log in with a browser.
	loginTimeout = 5 * time.Minute
	// tokenCacheTTL is how long a token is reused, so that a command that connects several times does
	// not run --token-command each time.
	tokenCacheTTL = 30 * time.Second
	maxTokenBytes = 1 << 20
)

// tokenProgram runs the program of --token-command, and caches its last token.
type tokenProgram struct {
	cachedHeader string
	ranAt        time.Time
}

// tokenOutput buffers the output of --token-command. A write beyond maxTokenBytes fails.
type tokenOutput []byte

func (o *tokenOutput) Write(p []byte) (int, error) {
	if *o = append(*o, p...); len(*o) > maxTokenBytes {
		return 0, errors.New("it prints too much")
	}
	return len(p), nil
}

// authorization returns the authorization header from the cache, or by running a shell command that
// prints a bare token or a Kubernetes ExecCredential.
func (p *tokenProgram) authorization(ctx context.Context, line string) (string, error) {
	if time.Since(p.ranAt) < tokenCacheTTL {
		return p.cachedHeader, nil
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	program := exec.CommandContext(ctx, "sh", "-c", line) //nolint:gosec // The user has named the program.
	if terminal := loginTerminal(); terminal != nil {
		defer terminal.Close()
		program.Stdin = terminal
	}
	// WaitDelay is needed because a child of the program, such as a browser, may outlive it and keep
	// its output open.
	var text tokenOutput
	program.Stdout, program.Stderr, program.WaitDelay = &text, os.Stderr, time.Second
	if err := program.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		// Do not wrap err, or the token program's exit code would become that of this command.
		return "", cmp.Or(ctx.Err(), errors.New(err.Error()))
	}
	var credential struct{ Status struct{ Token string } }
	if json.Unmarshal(text, &credential) == nil {
		text = []byte(credential.Status.Token)
	}
	if text = bytes.TrimSpace(text); len(text) == 0 || bytes.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", errors.New("it must print a token alone, or an ExecCredential with one")
	}
	p.cachedHeader, p.ranAt = "Bearer "+string(text), time.Now()
	return p.cachedHeader, nil
}
