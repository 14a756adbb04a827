// Command slim-cp-import reads the SQLite database of upstream's control plane for
// slim-cp, which runs it. It is a separate program because SQLite takes a minute to
// compile, and so that a replica never parses a database in its own process.
//
// With the argument --format=1 it reads copy.db in its working directory. It takes no path,
// because opening a database changes it. It prints one JSON array for each row:
//
//	["segment", NAME]
//	["link", SEGMENT, GROUP, GROUP]
//	["secret", GROUP, SECRET]
//	["missing", TABLE]
//
// The output is complete only if the exit code is 0. Package server/migrate checks it.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
	"unicode/utf8"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/slim-cp/slim-cp/internal/files/private"
)

const (
	// maxValueBytes bounds each value that SQLite reads or computes.
	maxValueBytes = 16 << 20
	// maxRunTime is when the program exits by itself, in case slim-cp was killed. slim-cp's own
	// deadline for it is shorter.
	maxRunTime = 2 * time.Minute
)

func main() {
	if !slices.Equal(os.Args[1:], []string{"--format=1"}) {
		fmt.Fprintln(os.Stderr, `slim-cp of the same version runs this program: see "slim-cp import --help"`)
		os.Exit(2)
	}
	time.AfterFunc(maxRunTime, func() { os.Exit(1) })
	out := bufio.NewWriter(os.Stdout)
	err := private.Restrict(os.Stdout)
	if err == nil {
		err = errors.Join(run(context.Background(), out), out.Flush())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer) error {
	if err := limitMemory(); err != nil {
		return fmt.Errorf("limit the memory: %w", err)
	}
	db, err := sql.Open("sqlite", "file:copy.db?mode=rw&_pragma=trusted_schema(0)&_pragma=cell_size_check(1)&_pragma=query_only(1)")
	if err != nil {
		return err
	}
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := sqlite.Limit(conn, sqlite3.SQLITE_LIMIT_LENGTH, maxValueBytes); err != nil {
		return err
	}
	if err := checkDatabase(ctx, conn); err != nil {
		return err
	}
	for _, table := range tables() {
		if err := table.print(ctx, conn, json.NewEncoder(out)); err != nil {
			return fmt.Errorf("table %s: %w", table.name, err)
		}
	}
	return nil
}

// checkDatabase refuses a database that is damaged or has none of upstream's tables. Such a file would
// otherwise seem to have fewer rows, or none.
func checkDatabase(ctx context.Context, conn *sql.Conn) error {
	var verdict string
	if err := conn.QueryRowContext(ctx, "PRAGMA integrity_check(1)").Scan(&verdict); err != nil {
		return err
	}
	if verdict != "ok" {
		return fmt.Errorf("the database is damaged: %s", verdict)
	}
	const query = "SELECT count(*) FROM sqlite_schema WHERE name IN ('nodes', 'topology_segments', 'registration_secrets')"
	var known int
	if err := conn.QueryRowContext(ctx, query).Scan(&known); err != nil {
		return err
	}
	if known == 0 {
		return errors.New("the database has none of upstream's tables (if it is a copy, copy its -wal file too)")
	}
	return nil
}

// table describes how to read one of upstream's tables. Until 2026-07-23 its column names had "group"
// in place of "domain"; oldQuery is used if the table has oldColumn.
type table struct {
	name, query         string
	oldColumn, oldQuery string
}

func tables() []table {
	// The join omits the links of a deleted segment, which upstream does not see either.
	const links = " FROM topology_segment_links JOIN topology_segments s ON s.id = segment_id"
	return []table{
		{name: "topology_segments", query: "SELECT 'segment', name FROM topology_segments"},
		{
			name: "topology_segment_links", query: "SELECT 'link', s.name, source_domain, dest_domain" + links,
			oldColumn: "source_group", oldQuery: "SELECT 'link', s.name, source_group, dest_group" + links,
		},
		{
			name: "registration_secrets", query: "SELECT 'secret', domain_name, secret FROM registration_secrets",
			oldColumn: "group_name", oldQuery: "SELECT 'secret', group_name, secret FROM registration_secrets",
		},
	}
}

func (t table) print(ctx context.Context, conn *sql.Conn, out *json.Encoder) error {
	const describe = "SELECT type, EXISTS (SELECT 1 FROM pragma_table_info(?) c WHERE c.name = ?) FROM pragma_table_list(?)"
	var kind string
	var old bool
	switch err := conn.QueryRowContext(ctx, describe, t.name, t.oldColumn, t.name).Scan(&kind, &old); {
	case errors.Is(err, sql.ErrNoRows):
		return out.Encode([]string{"missing", t.name})
	case err != nil:
		return err
	case kind != "table": // A query on a view could run forever.
		return fmt.Errorf("its type is %s", kind)
	case old && t.oldQuery != "":
		return printRows(ctx, conn, t.oldQuery, out)
	}
	return printRows(ctx, conn, t.query, out)
}

func printRows(ctx context.Context, conn *sql.Conn, query string, out *json.Encoder) error {
	rows, err := conn.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return err
	}
	values, targets := make([]string, len(columns)), make([]any, len(columns))
	for i := range values {
		targets[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return err
		}
		if slices.ContainsFunc(values, func(value string) bool { return !utf8.ValidString(value) }) {
			return errors.New("a value is not UTF-8") // JSON encoding would alter invalid UTF-8.
		}
		if err := out.Encode(values); err != nil {
			return err
		}
	}
	return rows.Err()
}
