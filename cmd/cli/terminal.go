package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
)

// fileOf returns the file that w writes to, or nil. It follows the Unwrap method of wrapping writers.
func fileOf(w io.Writer) *os.File {
	if between, ok := w.(interface{ Unwrap() io.Writer }); ok {
		return fileOf(between.Unwrap())
	}
	file, _ := w.(*os.File)
	return file
}

// terminalOf returns the terminal that w writes to, or nil if that is no terminal or TERM is "dumb".
func terminalOf(w io.Writer) *os.File {
	if file := fileOf(w); file != nil && isatty.IsTerminal(file.Fd()) && os.Getenv("TERM") != "dumb" {
		return file
	}
	return nil
}

// colour is the code of a colour or text style in an ANSI escape sequence, such as "31" for red.
type colour string

const (
	uncoloured colour = ""
	bold       colour = "1"
	red        colour = "31"
	green      colour = "32"
	yellow     colour = "33"
)

// palette paints text for a terminal. It is true if colours are enabled.
type palette bool

func paletteOf(w io.Writer) palette { return terminalOf(w) != nil && os.Getenv("NO_COLOR") == "" }

func (p palette) paint(c colour, text string) string {
	if !p || c == uncoloured || text == "" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

func verdictColour(good bool) colour {
	if good {
		return green
	}
	return red
}

// cellColour returns the colour of a cell in a status column, and uncoloured for other columns.
func cellColour(column, cell string) colour {
	switch column {
	case "STATUS", "HEALTH", "READY", "RESULT":
	default:
		return uncoloured
	}
	switch state, _, _ := strings.Cut(cell, " "); state {
	case "CONNECTED", "APPLIED", "healthy", "yes", "done":
		return green
	case "PENDING", "CONNECTING", "DELETED":
		return yellow
	}
	return red
}

// progressInterval is how often a line of progress is drawn.
const progressInterval = 200 * time.Millisecond

// showProgress redraws a progress line on standard error, if that is a terminal, until stop erases it.
// line is called from another goroutine, and must return a short text.
func showProgress(command *cobra.Command, line func() string) (stop func()) {
	// Write directly to the terminal, bypassing any buffer, since the line must be erased before the
	// result is printed.
	terminal := terminalOf(command.ErrOrStderr())
	if terminal == nil {
		return func() {}
	}
	stopped := make(chan struct{})
	var drawing sync.WaitGroup
	drawing.Go(func() {
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		width := 0
		draw := func() {
			text := line()
			width = max(width, len(text))
			fmt.Fprintf(terminal, "\r%-*s", width, text)
		}
		for {
			draw()
			select {
			case <-ticker.C:
			case <-stopped:
				draw()
				fmt.Fprint(terminal, "\r"+strings.Repeat(" ", width)+"\r")
				return
			}
		}
	})
	return sync.OnceFunc(func() {
		close(stopped)
		drawing.Wait()
	})
}

// byteCount is a writer that counts bytes. String formats the total.
type byteCount struct{ n atomic.Int64 }

func (c *byteCount) Write(data []byte) (int, error) {
	c.n.Add(int64(len(data)))
	return len(data), nil
}

func (c *byteCount) String() string { return bytesText(c.n.Load()) }

func bytesText(n int64) string {
	switch {
	case n < 1<<10:
		return fmt.Sprintf("%d B", n)
	case n < 1<<20:
		return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}
