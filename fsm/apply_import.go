package fsm

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/text/unicode15"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// importSchema is the first schema that has the command ImportDatabase.
const importSchema = 4

// ImportedDatabase returns the SHA-256 of the upstream database that the cluster has imported, or "" if
// it has imported none.
func (t *tables) ImportedDatabase() string { return t.meta.ImportedDatabase }

// HasAPISecret reports whether a group's secret was set through the API, or imported.
func (t *tables) HasAPISecret(group string) bool { return t.secrets.has(&Secret{Group: group}) }

// importDatabase imports the segments and secrets of an upstream database, all or nothing. It
// overwrites nothing that operators have set through the API, since that is newer than the database.
func (a *applier) importDatabase(command *slimcppb.ImportDatabase) Result {
	switch {
	case a.meta.ImportedDatabase != "":
		return Result{Err: fmt.Errorf("%w: database %s was imported", ErrStale, a.meta.ImportedDatabase)}
	case a.ConfigManaged() && len(command.GetSegments())+len(command.GetSecrets()) > 0:
		return Result{Err: ErrConfigManaged}
	}
	if err := checkImport(command); err != nil {
		return Result{Err: fmt.Errorf("%w: %w", ErrInvalid, err)}
	}
	a.meta.ImportedDatabase = command.GetSha256()
	ended := a.endedSecretsAt(a.commandTime())
	for _, secret := range command.GetSecrets() {
		isEnded := a.RemembersSecrets() && ended.has(secret)
		if !a.HasAPISecret(secret.GetGroup()) && !isEnded {
			a.storeSecret(secretFromProto(secret, a.index()))
		}
	}
	for _, segment := range command.GetSegments() {
		a.importSegment(segment, command.GetGroups())
	}
	if len(command.GetSegments()) > 0 {
		a.onTopologyChanged()
	}
	return Result{}
}

func (a *applier) importSegment(segment *slimcppb.ImportedSegment, groups []string) {
	var edges [][2]string
	if old, ok := a.managedSegment(segment.GetName()); ok {
		edges = slices.Clone(old.Edges)
	}
	for ends := range slices.Chunk(segment.GetEnds(), 2) {
		one, other := groups[ends[0]], groups[ends[1]]
		edges = append(edges, [2]string{min(one, other), max(one, other)})
	}
	slices.SortFunc(edges, compareEdges)
	a.segments.set(&Segment{Name: segment.GetName(), Edges: slices.Compact(edges)})
}

func checkImport(command *slimcppb.ImportDatabase) error {
	if !isSHA256(command.GetSha256()) {
		return fmt.Errorf("%s is not a SHA-256", unicode15.Quote(shortenValue(command.GetSha256())))
	}
	for _, group := range command.GetGroups() {
		if err := CheckGroup(group); err != nil {
			return err
		}
	}
	for _, secret := range command.GetSecrets() {
		if err := CheckSecret(secret); err != nil {
			return err
		}
	}
	groups, seen := command.GetGroups(), map[string]bool{}
	for _, segment := range command.GetSegments() {
		name := segment.GetName()
		if err := CheckSegmentName(name); err != nil {
			return err
		}
		if seen[name] { // each duplicate would sort the segment's edges again
			return fmt.Errorf("segment %s is there twice", unicode15.Quote(name))
		}
		seen[name] = true
		for ends := range slices.Chunk(segment.GetEnds(), 2) {
			if len(ends) < 2 || slices.Max(ends) >= uint32(len(groups)) || groups[ends[0]] == groups[ends[1]] {
				return fmt.Errorf("a link of segment %s does not name two groups", unicode15.Quote(name))
			}
		}
	}
	return nil
}

// CheckSegmentName returns an error if name is not valid for a new segment.
func CheckSegmentName(name string) error {
	if name == "" || len(name) > maxIDBytes || strings.ContainsFunc(name, unicode15.IsControl) {
		return fmt.Errorf("segment name %s must have 1 to %d bytes and no control characters", unicode15.Quote(shortenValue(name)), maxIDBytes)
	}
	return nil
}

func isSHA256(text string) bool {
	sum, err := hex.DecodeString(text)
	return err == nil && len(sum) == sha256.Size
}

func (v *validator) validateImport() {
	switch hash := v.meta.ImportedDatabase; {
	case hash == "":
	case v.meta.ActiveSchema < importSchema:
		v.addProblem("a database was imported, which schema %d does not know", v.meta.ActiveSchema)
	case !isSHA256(hash):
		v.addProblem("the hash of the imported database, %q, is not a SHA-256", shortenValue(hash))
	}
}
