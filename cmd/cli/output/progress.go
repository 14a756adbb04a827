package output

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/internal/text/bytesize"
)

// progressInterval is how often a line of progress is drawn.
const progressInterval = 200 * time.Millisecond

// ShowProgress redraws a progress line on standard error, if that is a terminal, until stop erases it.
// line is called from another goroutine, and must return a short text.
func ShowProgress(command *cobra.Command, line func() string) (stop func()) {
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

// ByteCount is a writer that counts bytes. String formats the total.
type ByteCount struct{ n atomic.Int64 }

// Write implements io.Writer.
func (c *ByteCount) Write(data []byte) (int, error) {
	c.n.Add(int64(len(data)))
	return len(data), nil
}

// String returns the total, as bytesize.Text formats it.
func (c *ByteCount) String() string { return bytesize.Text(c.n.Load()) }
