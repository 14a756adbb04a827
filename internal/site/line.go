package site

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// CodeBytes is the length of an invitation's code.
const CodeBytes = 16

// prefix begins every line, so that people and scanners for secrets can tell one.
const prefix = "slimcp1-"

// ErrNoInvitation says that a text has not even the beginning of an invitation.
var ErrNoInvitation = errors.New("no invitation was found: it is a long word that begins with " + prefix)

var (
	errMistyped = errors.New("the invitation is mistyped or incomplete: copy the whole line, which begins with " + prefix)
	errSeveral  = errors.New("the text has several invitations: give only that of this site")
)

// foreign matches what no invitation contains.
var foreign = regexp.MustCompile(`[^\w-]+`)

// Encode returns an invitation as one word that a shell leaves alone. It ends in a checksum.
func Encode(line *slimcppb.InvitationLine) (string, error) {
	data, err := proto.Marshal(line)
	return prefix + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))), err
}

// Decode finds the invitation in a text. Mail and chat break long lines, quote them and put words
// around them, so only the characters of the encoding count. No error shows the text.
func Decode(text string) (*slimcppb.InvitationLine, error) {
	_, rest, ok := strings.Cut(foreign.ReplaceAllString(text, ""), prefix)
	if !ok {
		return nil, ErrNoInvitation
	}
	var found *slimcppb.InvitationLine
	for candidate := range strings.SplitSeq(rest, prefix) {
		switch line := decodeBeginning(candidate); {
		case found == nil:
			found = line
		case line != nil && !proto.Equal(line, found):
			return nil, errSeveral
		}
	}
	if len(found.GetCode()) != CodeBytes || len(found.GetAddresses()) == 0 {
		return nil, errMistyped
	}
	return found, nil
}

// decodeBeginning returns the invitation with which a text begins, or nil. It ends where four bytes
// are the checksum of all before them.
func decodeBeginning(text string) *slimcppb.InvitationLine {
	data, _ := base64.RawURLEncoding.DecodeString(text) // Only a single last character can be left over.
	var sum uint32
	for end := 1; end+crc32.Size <= len(data); end++ {
		if sum = crc32.Update(sum, crc32.IEEETable, data[end-1:end]); sum != binary.BigEndian.Uint32(data[end:]) {
			continue
		}
		line := &slimcppb.InvitationLine{}
		exact := strings.HasPrefix(text, base64.RawURLEncoding.EncodeToString(data[:end+crc32.Size]))
		if exact && proto.Unmarshal(data[:end], line) == nil {
			return line
		}
	}
	return nil
}
