package site

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// CodeBytes is the length of an invitation's secret code, in bytes.
const CodeBytes = 16

// invitationPrefix begins every invitation, so that people and secret scanners can recognize it.
const invitationPrefix = "slimcp1-"

// ErrNoInvitation is returned if a text does not even contain the prefix of an invitation.
var ErrNoInvitation = errors.New("no invitation was found: it is a long word that begins with " + invitationPrefix)

var (
	errMistyped = errors.New("the invitation is mistyped or incomplete: copy the whole line, which begins with " + invitationPrefix)
	errSeveral  = errors.New("the text has several invitations: give only that of this site")
)

// nonInvitationChars matches the characters that cannot occur in an encoded invitation.
var nonInvitationChars = regexp.MustCompile(`[^\w-]+`)

// Encode returns an invitation as one word that needs no shell quoting. It ends in a checksum.
func Encode(line *slimcppb.InvitationLine) (string, error) {
	data, err := proto.Marshal(line)
	return invitationPrefix + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))), err
}

// Decode finds the invitation in a text. Mail and chat break long lines, quote them and put words
// around them, so only the characters of the encoding count. No error shows the text.
func Decode(text string) (*slimcppb.InvitationLine, error) {
	_, rest, ok := strings.Cut(nonInvitationChars.ReplaceAllString(text, ""), invitationPrefix)
	if !ok {
		return nil, ErrNoInvitation
	}
	var found *slimcppb.InvitationLine
	for candidate := range strings.SplitSeq(rest, invitationPrefix) {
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

// decodeBeginning returns the invitation with which a text begins, or nil. The invitation ends where
// four bytes are the CRC-32 of all bytes before them.
func decodeBeginning(text string) *slimcppb.InvitationLine {
	data, _ := base64.RawURLEncoding.DecodeString(text) // Ignore the error: it can only mean one leftover character at the end, and the bytes before it are decoded.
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
