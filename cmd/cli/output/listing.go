package output

// listWidth is the width, in characters, to which a cell with a list of words is limited.
const listWidth = 40

// Listing is the result of a list command, which can be printed as a table or as a document. Each field
// for columns is a string of column names, separated by spaces.
type Listing struct {
	// DocumentKey is the key of the list in the JSON or YAML document.
	DocumentKey string
	Columns     string
	// WideColumns are the columns that slim-cp shows only with -o wide. UpstreamWideColumns are the
	// same for slimctl.
	WideColumns, UpstreamWideColumns string
	// SparseColumns are hidden without -o wide if none of their cells has a value.
	SparseColumns string
	// ListColumns are the columns with lists of words, which are wrapped even with -o wide.
	ListColumns string
	// SubjectColumn is the column that identifies a row, such as NODE_ID, and whose cells users copy.
	// When columns must be cut, it keeps twice the width of the other columns.
	SubjectColumn string

	Heading string
	// Footer has explanatory lines that are printed below the rows.
	Footer []string
	Items  []Item
}

// Item is one entry of a listing. Its cells are not abbreviated, so that they sort correctly.
type Item struct {
	Rows [][]string
	// Name is what -o name prints for the item.
	Name string
	// Entry is the item in JSON or YAML output: a protobuf message, an extended one, or a document of maps,
	// lists and scalars.
	Entry any
}

// Add appends an item with one row, and returns it. The item's name is its first cell.
func (l *Listing) Add(entry any, cells ...string) *Item {
	l.Items = append(l.Items, Item{Rows: [][]string{cells}, Name: cells[0], Entry: entry})
	return &l.Items[len(l.Items)-1]
}
