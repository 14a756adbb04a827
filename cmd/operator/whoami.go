package operator

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/spf13/cobra"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// loginTimeout is long, since a person may have to log in with a browser.
	loginTimeout = 5 * time.Minute
	// tokenReuse spares a command that connects several times a run of the program for each.
	tokenReuse    = 30 * time.Second
	maxTokenBytes = 1 << 20
)

func (t *tree) whoamiCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "whoami",
		Short: "Show the name and the role that a replica gives you",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			me, err := fetch(t, command, "whoami", &slimcppb.WhoAmIRequest{}, client.WhoAmI)
			if err != nil {
				return err
			}
			text := fmt.Sprintf("Name:  %s\nRole:  %s\nProof: %s\n", printable(cmp.Or(me.GetName(), "anonymous")), me.GetRole(), me.GetProof())
			return t.printMessage(command, text, me, me.GetName())
		},
	}
}

// tokenProgram keeps what the program of --token-command has printed last.
type tokenProgram struct {
	header string
	ranAt  time.Time
}

// tokenOutput takes up to maxTokenBytes.
type tokenOutput []byte

func (o *tokenOutput) Write(p []byte) (int, error) {
	if *o = append(*o, p...); len(*o) > maxTokenBytes {
		return 0, errors.New("it prints too much")
	}
	return len(p), nil
}

// authorization runs a command line, which prints a token alone or a Kubernetes ExecCredential.
func (p *tokenProgram) authorization(ctx context.Context, line string) (string, error) {
	if time.Since(p.ranAt) < tokenReuse {
		return p.header, nil
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	program := exec.CommandContext(ctx, "sh", "-c", line) //nolint:gosec // The user has named the program.
	if terminal := loginTerminal(); terminal != nil {
		defer terminal.Close()
		program.Stdin = terminal
	}
	// A child that it leaves behind, such as a browser, may keep its output open.
	var text tokenOutput
	program.Stdout, program.Stderr, program.WaitDelay = &text, os.Stderr, time.Second
	if err := program.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return "", cmp.Or(ctx.Err(), errors.New(err.Error())) // Wrapped, its exit code would become ours.
	}
	var credential struct{ Status struct{ Token string } }
	if json.Unmarshal(text, &credential) == nil {
		text = []byte(credential.Status.Token)
	}
	if text = bytes.TrimSpace(text); len(text) == 0 || bytes.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", errors.New("it must print a token alone, or an ExecCredential with one")
	}
	p.header, p.ranAt = "Bearer "+string(text), time.Now()
	return p.header, nil
}
