package output

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/spf13/cobra"
)

// ListOptions are the user's choices for one list.
type ListOptions struct {
	// SortBy is the value of --sort: a column, with a leading - for descending order. Empty keeps the order of the items.
	SortBy string
	// Watched is true if the list is printed again and again, to be compared with its last output.
	Watched bool
}

// ListWriter prints a list. It encodes each row as it is added, and keeps only those bytes, compressed.
// Nothing is written before the list is whole: a list that fails then prints nothing and can be fetched
// from another replica, and a slow reader, such as a pager, does not keep the call open.
type ListWriter struct {
	format  Format
	encoder rowEncoder
	// sortColumn is the index of the column of --sort, or -1. The rows then wait in unsorted.
	sortColumn int
	descending bool
	unsorted   []keyedRow
	rows       rowBuffer
	count      int
	scratch    []byte
	err        error
}

type keyedRow struct {
	key     string
	encoded []byte
}

// rowEncoder is one format of a list.
type rowEncoder interface {
	// appendItem appends the encoded item to a buffer.
	appendItem(to []byte, item Item) ([]byte, error)
	// write writes the list. Each block of encoded has whole items.
	write(out io.Writer, list Listing, count int, encoded iter.Seq[[]byte]) error
}

// NewListWriter returns a writer that has the items of list, and takes further ones. It fails only if the
// options name an unknown column.
func (p *Printer) NewListWriter(command *cobra.Command, list Listing, options ListOptions) (*ListWriter, error) {
	column, descending, err := list.sortColumn(options.SortBy)
	if err != nil {
		return nil, err
	}
	o := &ListWriter{format: p.Format, sortColumn: column, descending: descending}
	switch p.Format {
	case Table, Wide:
		o.encoder = newTableEncoder(list, p.tableStyle(command.OutOrStdout(), options.Watched))
	case Name:
		o.encoder = nameEncoder{}
	case YAML:
		o.encoder = &yamlEncoder{known: map[any]string{}}
	default:
		o.encoder = &jsonEncoder{format: p.Format}
	}
	for _, item := range list.Items {
		o.Add(item)
	}
	return o, nil
}

// Abbreviates reports whether the list is a table whose ids and times are shortened.
func (o *ListWriter) Abbreviates() bool {
	table, isTable := o.encoder.(*tableEncoder)
	return isTable && table.style.fitToWidth
}

// IsEmpty reports whether no item was added.
func (o *ListWriter) IsEmpty() bool { return o.count == 0 }

// NeedsCells reports whether the cells of an item are used. A long list saves formatting them if not.
func (o *ListWriter) NeedsCells() bool {
	_, isTable := o.encoder.(*tableEncoder)
	return isTable || o.sortColumn >= 0
}

// Add appends an item. finish returns any error.
func (o *ListWriter) Add(item Item) {
	if o.err != nil {
		return
	}
	o.count++
	o.scratch, o.err = o.encoder.appendItem(o.scratch[:0], item)
	if o.sortColumn >= 0 {
		o.unsorted = append(o.unsorted, keyedRow{sortValue(item.Rows[0][o.sortColumn]), bytes.Clone(o.scratch)})
	} else {
		o.rows.add(o.scratch)
	}
}

// Finish writes the items that were added, with the heading and the footer of list.
func (o *ListWriter) Finish(command *cobra.Command, list Listing) error {
	if o.err != nil {
		return fmt.Errorf("encode the answer as %s: %w", o.format, o.err)
	}
	slices.SortStableFunc(o.unsorted, func(a, b keyedRow) int {
		if o.descending {
			a, b = b, a
		}
		return CompareNaturally(a.key, b.key)
	})
	for _, row := range o.unsorted {
		o.rows.add(row.encoded)
	}
	out := bufio.NewWriterSize(command.OutOrStdout(), blockBytes)
	if err := cmp.Or(o.encoder.write(out, list, o.count, o.rows.blocks), out.Flush()); err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}

// List writes a listing in the chosen order and format.
func (p *Printer) List(command *cobra.Command, list Listing, options ListOptions) error {
	o, err := p.NewListWriter(command, list, options)
	if err != nil {
		return err
	}
	return o.Finish(command, list)
}

// blockBytes is how many bytes of rows are compressed together.
const blockBytes = 64 << 10

// rowBuffer keeps encoded rows in compressed blocks. Rows are much alike, so they shrink tenfold.
type rowBuffer struct {
	compressed    [][]byte
	last, scratch []byte
}

func (b *rowBuffer) add(row []byte) {
	if b.last = append(b.last, row...); len(b.last) >= blockBytes {
		b.scratch = s2.Encode(b.scratch[:cap(b.scratch)], b.last) //nolint:staticcheck // The program links s2 already, and its successor would be a further library.
		b.compressed, b.last = append(b.compressed, bytes.Clone(b.scratch)), b.last[:0]
	}
}

// blocks yields the rows in their order. A block is valid until the next one.
func (b *rowBuffer) blocks(yield func([]byte) bool) {
	for _, block := range b.compressed {
		b.scratch, _ = s2.Decode(b.scratch[:cap(b.scratch)], block) // It cannot fail for what add has encoded.
		if !yield(b.scratch) {
			return
		}
	}
	yield(b.last)
}

// writeBlocks writes the blocks without the first skip bytes of the first.
func writeBlocks(out io.Writer, blocks iter.Seq[[]byte], skip int) error {
	for block := range blocks {
		if _, err := out.Write(block[skip:]); err != nil {
			return err
		}
		skip = 0
	}
	return nil
}

// nameEncoder is the format "name": each name once, on a line of its own.
type nameEncoder struct{}

func (nameEncoder) appendItem(to []byte, item Item) ([]byte, error) {
	if item.Name == "" || item.Name == Absent {
		return to, nil
	}
	return append(append(to, Printable(item.Name)...), '\n'), nil
}

func (nameEncoder) write(out io.Writer, _ Listing, _ int, encoded iter.Seq[[]byte]) error {
	seen := map[string]bool{}
	for block := range encoded {
		for line := range bytes.Lines(block) {
			if seen[string(line)] {
				continue
			}
			seen[string(line)] = true
			if _, err := out.Write(line); err != nil {
				return err
			}
		}
	}
	return nil
}
