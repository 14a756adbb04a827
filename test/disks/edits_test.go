//go:build disks

package disks_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
)

// victim is a file or folder that is about to be damaged.
type victim struct {
	path   string
	older  string // the same file in the image
	disk   string // the folder that contains the data directory
	random *rand.Rand
}

// edit damages a file, and says what it has done.
type edit func(victim) (string, error)

// usedContent returns a file's content without the zeros at its end, which are most of a short log.
func (v victim) usedContent() ([]byte, error) {
	content, err := os.ReadFile(v.path)
	if used := bytes.TrimRight(content, "\x00"); len(used) > 0 {
		return used, err
	}
	return content, errors.Join(err, fmt.Errorf("%s has no content", v.path))
}

// writeAt changes a file in place, so that a process which has it open sees the change.
func (v victim) writeAt(data []byte, offset int) error {
	file, err := os.OpenFile(v.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, int64(offset))
	return errors.Join(err, file.Close())
}

func (v victim) flip(content []byte, offset, bit int) (string, error) {
	flipped := content[offset] ^ 1<<bit
	return fmt.Sprintf("bit %d of byte %d flips, so that %q ends in %q", bit, offset, content[max(0, offset-16):offset+1], []byte{flipped}),
		v.writeAt([]byte{flipped}, offset)
}

func flipBit(v victim) (string, error) {
	content, err := v.usedContent()
	if err != nil {
		return "", err
	}
	return v.flip(content, position(v.random, len(content)), v.random.IntN(8))
}

var (
	numberInJSON = regexp.MustCompile(`":\s*(\d+)`)
	digits       = regexp.MustCompile(`(\d+)`)
)

// flipDigit turns a digit into another, so that the file can still be decoded. It mostly takes one of a
// number in JSON. In a file without digits it flips any bit.
func flipDigit(v victim) (string, error) {
	content, err := v.usedContent()
	if err != nil {
		return "", err
	}
	matches := numberInJSON.FindAllSubmatchIndex(content, -1)
	if v.random.IntN(3) == 0 || len(matches) == 0 {
		matches = digits.FindAllSubmatchIndex(content, -1)
	}
	if len(matches) == 0 {
		return flipBit(v)
	}
	match := pick(v.random, matches...)
	offset := match[2] + position(v.random, match[3]-match[2])
	var bits []int
	for bit := range 4 {
		if content[offset]^1<<bit <= '9' {
			bits = append(bits, bit)
		}
	}
	return v.flip(content, offset, pick(v.random, bits...))
}

// find returns a file's content, and the offset of the last byte of a pattern's first match.
func (v victim) find(pattern string) (content []byte, offset int, err error) {
	content, err = os.ReadFile(v.path)
	match := regexp.MustCompile(pattern).FindIndex(content)
	if match == nil {
		return nil, 0, errors.Join(err, fmt.Errorf("%s has no %s", v.path, pattern))
	}
	return content, match[1] - 1, nil
}

// raiseIndex raises the first digit of a snapshot's index as far as one bit can, so that the snapshot
// seems newer than the log. No bit raises a 7 or a 9, which are lowered.
func raiseIndex(v victim) (string, error) {
	content, offset, err := v.find(`"Index":\s*\d`)
	if err != nil {
		return "", err
	}
	best := 0
	for bit := range 4 {
		if digit := content[offset] ^ 1<<bit; digit <= '9' && digit > content[offset]^1<<best {
			best = bit
		}
	}
	return v.flip(content, offset, best)
}

// flipMemberID changes the id of cp-2 among a snapshot's members, in its first decimal digit if it has one.
func flipMemberID(v victim) (string, error) {
	content, offset, err := v.find(`"ID":\s*"cp-2-[a-f]{0,7}[0-9a-f]`)
	if err != nil {
		return "", err
	}
	return v.flip(content, offset, 0)
}

func truncate(v victim) (string, error) {
	content, err := v.usedContent()
	if err != nil {
		return "", err
	}
	size := position(v.random, len(content))
	size = pick(v.random, 0, size, size, size-size%pageBytes)
	return fmt.Sprintf("it is cut to %d of %d bytes", size, len(content)), os.Truncate(v.path, int64(size))
}

func zeroPage(v victim) (string, error) {
	content, err := v.usedContent()
	if err != nil {
		return "", err
	}
	page := position(v.random, len(content)) / pageBytes
	return fmt.Sprintf("page %d is zeroed", page), v.writeAt(make([]byte, min(pageBytes, len(content)-page*pageBytes)), page*pageBytes)
}

func deleteFile(v victim) (string, error) {
	return "it is deleted", v.swap("")
}

// replaceWithOlder puts a copy from before the replica's start in the place of a file or folder.
func replaceWithOlder(v victim) (string, error) {
	return "it is replaced with an older copy", v.swap(v.older)
}

// swap removes a file or folder at once, and puts a copy of another in its place, unless that is "".
func (v victim) swap(with string) error {
	aside, copied := filepath.Join(v.disk, "aside"), filepath.Join(v.disk, "copy")
	if with != "" {
		if err := copyTree(copied, with); err != nil {
			return err
		}
	}
	if err := os.Rename(v.path, aside); err != nil {
		return err
	}
	if with != "" {
		if err := os.Rename(copied, v.path); err != nil {
			return err
		}
	}
	return os.RemoveAll(aside)
}

// overwriteWithOlder is like replaceWithOlder, but writes into the same file, as cp does.
func overwriteWithOlder(v victim) (string, error) {
	return "it is overwritten with an older copy", copyTree(v.path, v.older)
}
