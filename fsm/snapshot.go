package fsm

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A snapshot is: the magic, then frames. A frame is a length and a CRC-32C of
// the message, both 4 bytes little-endian, then the message. The first frame is
// the header, then come the records, then a frame of length zero, then the
// trailer with their count and a SHA-256 of everything before the trailer.
// Two replicas that applied the same log write the same bytes.

const (
	snapshotMagic  = "SLIMCPS\x01"
	snapshotFormat = 1
	// snapshotBufferBytes is the size of the buffer for writing or reading a snapshot.
	snapshotBufferBytes = 64 << 10
	// maxFrameBytes is the maximum size of a record, so that a corrupt length cannot cause a huge allocation.
	maxFrameBytes = 64 << 20
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// ErrSnapshot is wrapped by the errors of reading a snapshot.
var ErrSnapshot = errors.New("snapshot cannot be read")

// Snapshot is the state at one log index, ready to be written. It costs O(1) to take, and may be
// written while the store applies further entries.
type Snapshot struct {
	tables         tables
	distrustReason string
}

// Distrusted returns a copy of the snapshot that is marked as not to be trusted, with the reason why
// the replica that saves it refuses to use this state. A restore of it must be forced.
func (s *Snapshot) Distrusted(reason string) *Snapshot {
	return &Snapshot{tables: s.tables, distrustReason: reason}
}

// Capture returns a snapshot of the state after the last applied entry. It must be called by the
// goroutine that applies the log.
func (s *Store) Capture() *Snapshot { return &Snapshot{tables: s.state.copy()} }

// Index returns the log index of the last command in the snapshot.
func (s *Snapshot) Index() uint64 { return s.tables.meta.Index }

// Write writes the snapshot. It blocks as long as w does.
func (s *Snapshot) Write(w io.Writer) error {
	buffered := bufio.NewWriterSize(w, snapshotBufferBytes)
	out := &frameWriter{w: buffered, checksum: sha256.New()}
	out.writeRaw([]byte(snapshotMagic))
	t := &s.tables
	out.writeFrame(&slimcppb.SnapshotHeader{
		// The header has the active schema, not this binary's. So the old binary can read the snapshot,
		// and can be rolled back to, until an upgrade is finalized (protocol X5).
		Format: snapshotFormat, Schema: t.meta.ActiveSchema, Distrusted: s.distrustReason,
		ClusterId: t.meta.ClusterID, Generation: t.meta.Generation, Index: t.meta.Index, Term: t.meta.Term,
	})
	for record := range t.records() {
		out.writeFrame(record)
		out.recordCount++
	}
	out.writeRaw(make([]byte, 4))
	out.writeFrame(&slimcppb.SnapshotTrailer{Records: out.recordCount, Sha256: out.checksum.Sum(nil)})
	if out.err != nil {
		return out.err
	}
	return buffered.Flush()
}

// records yields the state as records, in a fixed order.
func (t *tables) records() iter.Seq[*slimcppb.SnapshotRecord] {
	return func(yield func(*slimcppb.SnapshotRecord) bool) {
		state := &slimcppb.StateRecord{
			ClockUnixNanos: timeToProto(t.meta.Clock),
			LeaderTerm:     t.meta.LeaderTerm, LeaderReplica: t.meta.LeaderReplica, LeaderBoot: t.meta.LeaderBoot,
			TreesRevision: t.meta.TreesRevision, FleetRevision: t.meta.FleetRevision, MembershipKeys: t.membershipKeys,
			TreesChangedUnixNanos: timeToProto(t.meta.TreesChangedAt),
			ForeignIndex:          t.meta.ForeignIndex, Lineage: t.lineage, PastSecrets: t.pastSecrets.list(),
			ImportedDatabase: t.meta.ImportedDatabase, Lockouts: t.lockouts, Invitations: t.invitations, NameLimit: t.nameLimit,
		}
		var described *service // a service is written once, with its first instance
		_ = yield(&slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_State{State: state}}) &&
			yield(&slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Fleet{Fleet: t.fleet}}) &&
			(t.rendered == nil ||
				yield(&slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_RenderedSegments{RenderedSegments: t.rendered}})) &&
			yieldRecords(t.nodes, yield, func(n *Node) *slimcppb.SnapshotRecord {
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Node{Node: n.proto()}}
			}) &&
			yieldRecords(t.links, yield, func(l *Link) *slimcppb.SnapshotRecord {
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Link{Link: l.proto()}}
			}) &&
			yieldRecords(t.names, yield, func(r *NameRecord) *slimcppb.SnapshotRecord {
				name := r.proto()
				if s := t.serviceOf(&r.Name); s != nil && s != described {
					name.ServiceRevision, name.ServiceRoot, described = s.revision, s.root, s
				}
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Name{Name: name}}
			}) &&
			yieldRecords(t.tombstones, yield, func(t *Tombstone) *slimcppb.SnapshotRecord {
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Tombstone{Tombstone: t.proto()}}
			}) &&
			yieldRecords(t.ended, yield, func(e endedSession) *slimcppb.SnapshotRecord {
				record := &slimcppb.EndedSessionRecord{Session: e.name.Proto(), Index: e.index}
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_EndedSession{EndedSession: record}}
			}) &&
			yieldRecords(t.segments, yield, func(s *Segment) *slimcppb.SnapshotRecord {
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Segment{Segment: s.proto()}}
			}) &&
			yieldRecords(t.secrets, yield, func(s *Secret) *slimcppb.SnapshotRecord {
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Secret{Secret: s.record()}}
			}) &&
			yieldRecords(t.tokens, yield, func(u usedToken) *slimcppb.SnapshotRecord {
				record := &slimcppb.TokenRecord{
					Hash: []byte(u.hash), Session: u.session.Proto(), ExpiresUnixNanos: timeToProto(u.expires),
				}
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Token{Token: record}}
			}) &&
			yieldRecords(t.replicas, yield, func(r *Replica) *slimcppb.SnapshotRecord {
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Replica{Replica: r.proto()}}
			}) &&
			yieldRecords(t.requestOrder, yield, func(r requestByAge) *slimcppb.SnapshotRecord {
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Request{Request: r.proto()}}
			}) &&
			yieldRecords(t.unlinked, yield, func(u UnlinkedGroup) *slimcppb.SnapshotRecord {
				record := &slimcppb.UnlinkedGroupRecord{Group: u.Group, NextPeer: u.NextPeer}
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_UnlinkedGroup{UnlinkedGroup: record}}
			}) &&
			yieldRecords(t.evictions, yield, func(e Eviction) *slimcppb.SnapshotRecord {
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Eviction{Eviction: e.proto()}}
			}) &&
			yieldRecords(t.evictionCounts, yield, func(e evictionCount) *slimcppb.SnapshotRecord {
				record := &slimcppb.EvictionCountRecord{Group: e.group, Count: e.count}
				return &slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_EvictionCount{EvictionCount: record}}
			}) &&
			!slices.ContainsFunc(t.History(), func(r *ChangeRecord) bool {
				return !yield(&slimcppb.SnapshotRecord{Record: &slimcppb.SnapshotRecord_Change{Change: r.Proto()}})
			})
	}
}

func yieldRecords[T any](records table[T], yield func(*slimcppb.SnapshotRecord) bool, convert func(T) *slimcppb.SnapshotRecord) bool {
	for record := range scan(records) {
		if !yield(convert(record)) {
			return false
		}
	}
	return true
}

type frameWriter struct {
	w           io.Writer
	checksum    hash.Hash
	recordCount uint64
	err         error
}

func (f *frameWriter) writeRaw(data []byte) {
	if f.err != nil {
		return
	}
	f.checksum.Write(data)
	_, f.err = f.w.Write(data)
}

func (f *frameWriter) writeFrame(message proto.Message) {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(message)
	if err != nil {
		f.err = errors.Join(f.err, err)
		return
	}
	var head [8]byte
	binary.LittleEndian.PutUint32(head[:4], uint32(len(data)))
	binary.LittleEndian.PutUint32(head[4:], crc32.Checksum(data, crcTable))
	f.writeRaw(head[:])
	f.writeRaw(data)
}

// Restore replaces the state by a snapshot's. The snapshot is read and checked
// completely first; on an error the state stays as it was.
func (s *Store) Restore(r io.Reader) error {
	restored, err := readSnapshot(r, s.knownSchema, false)
	if err != nil {
		return err
	}
	s.state = restored.tables
	s.publish(nil)
	return nil
}

// ReadSnapshot reads and validates a whole external snapshot. If its contents are not a valid state,
// the error wraps a StateError that lists all problems.
func ReadSnapshot(r io.Reader) (*Snapshot, error) { return readSnapshot(r, SchemaVersion, true) }

// readSnapshot reads and validates a snapshot. The fleet configuration is validated only if the
// snapshot is external: one that the replicas have already agreed on is active, whatever it contains.
func readSnapshot(r io.Reader, knownSchema uint32, external bool) (*Snapshot, error) {
	in, ok := readMagic(r)
	if !ok {
		return nil, fmt.Errorf("%w: not a slim-cp snapshot (bad header)", ErrSnapshot)
	}
	header := &slimcppb.SnapshotHeader{}
	if more, err := in.readFrame(header); err != nil || !more {
		return nil, fmt.Errorf("%w: header: %w", ErrSnapshot, errors.Join(err, io.ErrUnexpectedEOF))
	}
	if header.GetFormat() != snapshotFormat {
		return nil, fmt.Errorf("%w: format %d, this binary reads %d", ErrSnapshot, header.GetFormat(), snapshotFormat)
	}
	loader, newer := newLoader(header), header.GetSchema() > knownSchema
	records, err := in.readRecords(loader, newer)
	if err != nil {
		return nil, fmt.Errorf("%w: record %d: %w", ErrSnapshot, records+1, err)
	}
	if err := in.verifyTrailer(records); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	if newer {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, newerSnapshotError{schemaError("it", header.GetSchema(), knownSchema), SnapshotInfo{
			ClusterID: header.GetClusterId(), Generation: header.GetGeneration(), Index: header.GetIndex(), Term: header.GetTerm(), Schema: header.GetSchema(),
		}})
	}
	if err := loader.finish(external); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return &Snapshot{tables: loader.tables, distrustReason: header.GetDistrusted()}, nil
}

// newerSnapshotError is the error for a snapshot whose checksums are right, but whose schema is too new
// for this version.
type newerSnapshotError struct {
	error
	info SnapshotInfo
}

func (e newerSnapshotError) Unwrap() error { return e.error }

type frameReader struct {
	r        io.Reader
	checksum hash.Hash
}

// readMagic returns a reader of the frames, and whether the input begins as a snapshot does.
func readMagic(r io.Reader) (_ *frameReader, ok bool) {
	in := &frameReader{r: bufio.NewReaderSize(r, snapshotBufferBytes), checksum: sha256.New()}
	magic := make([]byte, len(snapshotMagic))
	return in, in.readRaw(magic) == nil && string(magic) == snapshotMagic
}

// SnapshotClusterID reads only the header of a snapshot, and returns its cluster's id, or "" for any other input.
func SnapshotClusterID(r io.Reader) string {
	header := &slimcppb.SnapshotHeader{}
	if in, ok := readMagic(r); ok {
		_, _ = in.readFrame(header) // A damaged frame is not decoded.
	}
	return header.GetClusterId()
}

// SkimSnapshot reads for as long as the input has the frames of a snapshot, and keeps nothing. What it has
// read is enough for InspectSnapshot to accept the input, or to say what is wrong.
func SkimSnapshot(r io.Reader) {
	in, more := readMagic(r)
	for more {
		data, err := in.readFrameBytes()
		if err != nil {
			return
		}
		if more = data != nil; !more {
			_, _ = in.readFrameBytes() // the trailer
			_, _ = io.CopyN(io.Discard, in.r, 1)
		}
	}
}

func (f *frameReader) readRaw(data []byte) error {
	if _, err := io.ReadFull(f.r, data); err != nil {
		return fmt.Errorf("it ends too early: %w", err)
	}
	f.checksum.Write(data)
	return nil
}

// readFrame reads one message. It returns false at the frame of length zero that ends the records.
func (f *frameReader) readFrame(message proto.Message) (bool, error) {
	data, err := f.readFrameBytes()
	if data == nil {
		return false, err
	}
	return true, proto.Unmarshal(data, message)
}

// readFrameBytes returns the checked content of a frame, or nil for the frame of length zero.
func (f *frameReader) readFrameBytes() ([]byte, error) {
	var length, checksum [4]byte
	if err := f.readRaw(length[:]); err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint32(length[:])
	if size == 0 {
		return nil, nil
	}
	if size > maxFrameBytes {
		return nil, fmt.Errorf("length %d, at most %d are accepted", size, maxFrameBytes)
	}
	if err := f.readRaw(checksum[:]); err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(f.r, int64(size))) // allocates only as much as the input has, whatever size claims
	if err != nil {
		return nil, err
	}
	if len(data) != int(size) {
		return nil, fmt.Errorf("it ends too early: %w", io.ErrUnexpectedEOF)
	}
	f.checksum.Write(data)
	if crc32.Checksum(data, crcTable) != binary.LittleEndian.Uint32(checksum[:]) {
		return nil, errors.New("checksum differs")
	}
	return data, nil
}

// readRecords loads all records and returns their number. With skip it only verifies and counts them.
func (f *frameReader) readRecords(loader *loader, skip bool) (uint64, error) {
	for count := uint64(0); ; count++ {
		record := &slimcppb.SnapshotRecord{}
		more, err := f.readFrame(record)
		if err != nil || !more {
			return count, err
		}
		if skip {
			continue
		}
		if record.GetRecord() == nil {
			return count, fmt.Errorf("%w in a snapshot", ErrUnknownCommand)
		}
		loader.load(record)
	}
}

func (f *frameReader) verifyTrailer(records uint64) error {
	sum := f.checksum.Sum(nil)
	trailer := &slimcppb.SnapshotTrailer{}
	if more, err := f.readFrame(trailer); err != nil || !more {
		return fmt.Errorf("trailer: %w", errors.Join(err, io.ErrUnexpectedEOF))
	}
	if trailer.GetRecords() != records {
		return fmt.Errorf("trailer counts %d records, there are %d", trailer.GetRecords(), records)
	}
	if string(trailer.GetSha256()) != string(sum) {
		return errors.New("SHA-256 differs")
	}
	if n, _ := io.CopyN(io.Discard, f.r, 1); n > 0 {
		return errors.New("there is something behind the trailer")
	}
	return nil
}
