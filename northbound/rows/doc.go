// Package rows says what state a node, group, link, name or replica is in. The API, the tables, JSON and
// the console all take their states from here, so they cannot disagree.
package rows
