package cli

// listWidth is the width, in characters, to which a cell with a list of words is limited.
const listWidth = 40

// listing is the result of a list command, which can be printed as a table or as a document. Each field
// for columns is a string of column names, separated by spaces.
type listing struct {
	// documentKey is the key of the list in the JSON or YAML document.
	documentKey string
	columns     string
	// wideColumns are the columns that slim-cp shows only with -o wide. upstreamWideColumns are the
	// same for slimctl.
	wideColumns, upstreamWideColumns string
	// sparseColumns are hidden without -o wide if none of their cells has a value.
	sparseColumns string
	// listColumns are the columns with lists of words, which are wrapped even with -o wide.
	listColumns string
	// subjectColumn is the column that identifies a row, such as NODE_ID, and whose cells users copy.
	// When columns must be cut, it keeps twice the width of the other columns.
	subjectColumn string

	heading string
	// footer has explanatory lines that are printed below the rows.
	footer []string
	items  []listItem
}

// listItem is one entry of a listing. Its cells are not abbreviated, so that they sort correctly.
type listItem struct {
	rows [][]string
	// name is what -o name prints for the item.
	name string
	// entry is the item in JSON or YAML output: a protobuf message, an extended one, or a document of maps,
	// lists and scalars.
	entry any
}

// add appends an item with one row, and returns it. The item's name is its first cell.
func (l *listing) add(entry any, cells ...string) *listItem {
	l.items = append(l.items, listItem{rows: [][]string{cells}, name: cells[0], entry: entry})
	return &l.items[len(l.items)-1]
}
