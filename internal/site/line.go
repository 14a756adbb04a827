package site

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// CodeBytes is the length of an invitation's code.
const CodeBytes = 16

// prefix begins every line, so that people and scanners for secrets can tell one.
const prefix = "slimcp1-"

var errMistyped = errors.New("the invitation is mistyped or cut off: copy the whole line, which begins with " + prefix)

// Encode returns an invitation as one word that a shell leaves alone. It ends in a checksum.
func Encode(line *slimcppb.InvitationLine) (string, error) {
	data, err := proto.Marshal(line)
	return prefix + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))), err
}

// Decode undoes Encode. White space does not count, since mail breaks long lines. No error shows the text.
func Decode(text string) (*slimcppb.InvitationLine, error) {
	text, ours := strings.CutPrefix(strings.Join(strings.Fields(text), ""), prefix)
	data, err := base64.RawURLEncoding.Strict().DecodeString(text)
	end, line := len(data)-crc32.Size, &slimcppb.InvitationLine{}
	if !ours || err != nil || end < 0 || binary.BigEndian.Uint32(data[end:]) != crc32.ChecksumIEEE(data[:end]) ||
		proto.Unmarshal(data[:end], line) != nil || len(line.GetCode()) != CodeBytes || len(line.GetAddresses()) == 0 {
		return nil, errMistyped
	}
	return line, nil
}
