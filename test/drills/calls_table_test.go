//go:build drills

package drills_test

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// callTable has the figures of the cells that BenchmarkCalls has measured.
type callTable map[callCell]callFigure

// print writes the table of docs/measurements.md. With older binaries, the last column compares the default files.
func (t callTable) print(setups []callSetup) {
	compares := slices.Contains(setups, olderFiles)
	head := []string{"Each line", "A call"}
	for _, setup := range setups {
		head = append(head, setup.title)
	}
	if compares {
		head = append(head, "Default, as a ratio to before")
	}
	fmt.Printf("\n| %s |\n|%s\n", strings.Join(head, " | "), strings.Repeat("---|", len(head)))
	for _, line := range callLines {
		for _, kind := range callKinds {
			var row []string
			for _, setup := range setups {
				row = append(row, atBothPaces(callCell{setup: setup, line: line, kind: kind}, t.format))
			}
			if compares {
				row = append(row, atBothPaces(callCell{setup: defaultFiles, line: line, kind: kind}, t.ratioToOlder))
			}
			if figures := strings.Join(row, " | "); strings.ContainsAny(figures, "0123456789") {
				fmt.Printf("| %d ms | %s | %s |\n", line.Milliseconds(), kind.title, figures)
			}
		}
	}
	fmt.Println()
}

func atBothPaces(cell callCell, format func(callCell) string) string {
	var texts []string
	for _, cell.pace = range callPaces {
		texts = append(texts, format(cell))
	}
	return strings.Join(texts, " / ")
}

// format returns a cell's milliseconds and, if its lines have a delay, its multiple of the path.
func (t callTable) format(cell callCell) string {
	figure, measured := t[cell]
	milliseconds := figure.call.Round(time.Millisecond).Milliseconds()
	switch {
	case !measured:
		return "-"
	case cell.line == 0:
		return fmt.Sprint(milliseconds)
	}
	return fmt.Sprintf("%d (%.2f)", milliseconds, figure.call.Seconds()/figure.path.Seconds())
}

func (t callTable) ratioToOlder(cell callCell) string {
	now, hasNow := t[cell]
	cell.setup = olderFiles
	before, hasBefore := t[cell]
	if !hasNow || !hasBefore {
		return "-"
	}
	return fmt.Sprintf("%.2f", now.call.Seconds()/before.call.Seconds())
}
