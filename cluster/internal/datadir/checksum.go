package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// checksumField is the field of a JSON file that has the checksum of all its other fields. Version
// 0.8.0 and earlier ignore the field, and leave it out when they write the file. So a file without it
// is accepted.
const checksumField = "checksum"

var errChecksum = errors.New("its checksum is wrong")

func checksumOf(content []byte) string { return fmt.Sprintf("%016x", xxhash.Sum64(content)) }

// marshalChecked encodes a struct as a JSON object with a checksum.
func marshalChecked(record any) ([]byte, error) {
	content, err := json.Marshal(record)
	if err != nil {
		return nil, err
	}
	fields, sum, err := splitFields(content)
	if err != nil {
		return nil, err
	}
	fields[checksumField] = sum
	content, err = json.MarshalIndent(fields, "", "  ")
	return append(content, '\n'), err
}

// unmarshalChecked decodes a JSON object, and verifies its checksum if it has one.
func unmarshalChecked(content []byte, record any) error {
	fields, sum, err := splitFields(content)
	if err != nil {
		return err
	}
	if stored, ok := fields[checksumField]; ok && string(stored) != string(sum) {
		return errChecksum
	}
	return json.Unmarshal(content, record)
}

// splitFields returns the fields of a JSON object, and the value that its checksum field must have. The
// checksum ignores white space and the order of the fields. It covers fields that this version does not
// know, so that it fits a later version's file too.
func splitFields(content []byte) (fields map[string]json.RawMessage, sum json.RawMessage, err error) {
	if err := json.Unmarshal(content, &fields); err != nil {
		return nil, nil, err
	}
	covered := map[string]json.RawMessage{}
	for name, value := range fields {
		if name != checksumField {
			covered[name] = value
		}
	}
	canonical, err := json.Marshal(covered)
	return fields, fmt.Appendf(nil, "%q", checksumOf(canonical)), err
}

// writeChecked replaces a JSON file, durably and with a checksum.
func (o *openedDir) writeChecked(name string, record any) error {
	content, err := marshalChecked(record)
	if err != nil {
		return err
	}
	return o.write(name, content)
}

// rewriteChecked writes a JSON file again, unless it is as writeChecked would leave it.
func (o *openedDir) rewriteChecked(name string, record any) (rewritten bool, err error) {
	content, err := marshalChecked(record)
	if err != nil {
		return false, err
	}
	if stored, err := readSmallFile(o.path(name)); err == nil && bytes.Equal(stored, content) {
		return false, nil
	}
	return true, o.write(name, content)
}

// readChecked reads a JSON file. The error is fs.ErrNotExist if there is none, and errDamaged if it
// cannot be decoded or its checksum is wrong.
func (f dirPath) readChecked(name string, record any) error {
	content, err := readSmallFile(f.path(name))
	if err != nil {
		return err
	}
	if err := unmarshalChecked(content, record); err != nil {
		return fmt.Errorf("%s is %w: %w", f.path(name), errDamaged, err)
	}
	return nil
}
