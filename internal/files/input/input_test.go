package input_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"unicode/utf16"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func inUTF16(order binary.AppendByteOrder, text string) (wide []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = order.AppendUint16(wide, unit)
	}
	return wide
}

func TestTextConvertsOnlyText(t *testing.T) {
	const text = "name: münchen 🚀\r\n"
	read := func(content []byte) ([]byte, error) {
		return input.ReadText(input.WithStdin(t.Context(), bytes.NewReader(content)), input.Stdin, input.Secret)
	}
	for _, saved := range [][]byte{
		[]byte(text), []byte(input.BOM + text), inUTF16(binary.LittleEndian, input.BOM+text), inUTF16(binary.BigEndian, input.BOM+text),
	} {
		if got, err := read(saved); string(got) != text || err != nil || string(input.ToUTF8(saved)) != text {
			t.Errorf("%q: %q, %v", saved, got, err)
		}
	}
	for _, other := range []string{"M\xfcnchen!", "\xff\xfe\x01\x00", "\xff\xfe\x00\xd8ab", "\xff\xfea", "\x9c\x41\x00\x77"} {
		if got, err := read([]byte(other)); string(got) != other || err != nil {
			t.Errorf("%q became %q, %v", other, got, err)
		}
	}
	utf32, _ := binary.Append(nil, binary.LittleEndian, []rune(input.BOM+text))
	for _, wide := range [][]byte{utf32, inUTF16(binary.LittleEndian, text), inUTF16(binary.BigEndian, text)} {
		if got, err := read(wide); !strings.Contains(fmt.Sprint(err), "save it as UTF-8") {
			t.Errorf("%q became %q, %v", wide, got, err)
		}
	}
}

func TestACredentialLosesEveryLeadingMark(t *testing.T) {
	ctx := input.WithStdin(t.Context(), strings.NewReader(input.BOM+input.BOM+"token"))
	if got, err := input.ReadText(ctx, input.Stdin, input.Token); string(got) != "token" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestAWrongEncodingIsReportedWithTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	must.Succeed(t, os.WriteFile(path, inUTF16(binary.LittleEndian, "token"), 0o600))
	if _, err := input.ReadText(t.Context(), path, input.Token); !strings.Contains(fmt.Sprint(err), path+": it looks like UTF-32") {
		t.Error(err)
	}
}

func TestVariantsOfASecretInUTF16HaveItsText(t *testing.T) {
	variants := input.SecretVariants(inUTF16(binary.LittleEndian, input.BOM+"secret\r\n"), 1)
	if !slices.ContainsFunc(variants, func(variant []byte) bool { return string(variant) == "secret" }) {
		t.Errorf("%q", variants)
	}
}

func TestEachLineEndingCountsOnce(t *testing.T) {
	const limit = 20_000
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for lines, refused := range map[int]bool{limit: false, limit + 1: true} {
			if _, err := input.ParseYAML([]byte(strings.Repeat("- a"+end, lines)), input.Settings); (err != nil) != refused {
				t.Errorf("%d lines that end with %q: %v", lines, end, err)
			}
		}
	}
}

func TestAPipeIsOpenedOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx := input.WithStdin(t.Context(), strings.NewReader("typed"))
	ended, cancel := context.WithCancel(ctx)
	cancel()
	if _, err := input.Read(ended, path, input.Token); !errors.Is(err, context.Canceled) {
		t.Errorf("without a writer: %v", err)
	}
	if err := os.WriteFile(path, []byte("piped"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{path: "piped", input.Stdin: "typed"} {
		for range 2 {
			if got, err := input.Read(ctx, name, input.Token); string(got) != want || err != nil {
				t.Errorf("%s: %q, %v", name, got, err)
			}
		}
		if got, err := input.Read(ctx, name, input.Secret); err == nil {
			t.Errorf("the token %q became a secret", got)
		}
	}
}

func TestAReaderOfAPipeMayChangeItsBytes(t *testing.T) {
	ctx := input.WithStdin(t.Context(), strings.NewReader("typed"))
	for range 2 {
		got, err := input.Read(ctx, input.Stdin, input.Secret)
		if string(got) != "typed" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
		clear(got)
	}
}

func TestFilesBeyondTheirLimitAreRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sparse")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 64<<10)); err != nil {
		t.Fatal(err)
	}
	if _, err := input.Read(t.Context(), path, input.Token); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	if err := os.Truncate(path, 8<<30); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{path, "/dev/zero"} {
		if _, err := input.Read(t.Context(), name, input.Token); !strings.Contains(fmt.Sprint(err), name+": larger than 64 KiB") {
			t.Error(err)
		}
	}
	if _, err := input.Read(t.Context(), path+"-not", input.Token); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

func TestNoCertificateIsSkipped(t *testing.T) {
	ca := authority.New(t)
	content, err := os.ReadFile(ca.CA())
	if err != nil {
		t.Fatal(err)
	}
	one := string(content)
	for name, two := range map[string]string{
		"marks":         input.BOM + one + input.BOM + one,
		"UTF-16":        string(inUTF16(binary.LittleEndian, input.BOM+one+one)),
		"no line end":   strings.TrimSpace(one) + one,
		"CRLF":          strings.ReplaceAll(one+one, "\n", "\r\n"),
		"commented out": one + strings.ReplaceAll("\n"+one, "\n", "\n# ") + "\n" + one,
		"comments":      "# M\xfcnchen\n" + one + "subject=x\n" + one,
	} {
		if got, err := input.ParseCertificates([]byte(two)); len(got) != 2 || err != nil {
			t.Errorf("%s: %d, %v", name, len(got), err)
		}
	}
	lines := slices.Collect(strings.Lines(one))
	for name, bad := range map[string]string{
		"cut off":               strings.Join(lines[:3], ""),
		"a lost line":           lines[0] + strings.Join(lines[2:], ""),
		"not base64":            strings.Replace(one, "MI", "M!", 1),
		"no beginning":          lines[len(lines)-1],
		"indented":              one[:len(lines[0])] + " " + strings.Join(lines[1:], " "),
		"a commented beginning": "#" + one,
		"trusted":               strings.ReplaceAll(one, "CERT", "TRUSTED CERT"),
	} {
		for _, behind := range []string{"", one, one + bad} {
			line := len(lines) + 1
			if bad[0] == '#' { // Only the block's end shows that it was one.
				line = 2 * len(lines)
			}
			got, err := input.ParseCertificates([]byte(one + bad + behind))
			if !strings.HasPrefix(fmt.Sprint(err), fmt.Sprintf("line %d: ", line)) || len(got) != 1+min(len(behind), 1) {
				t.Errorf("%s: %d certificates, %v", name, len(got), err)
			}
		}
	}
	wide := string(inUTF16(binary.LittleEndian, input.BOM+one))
	for _, mixed := range []string{one + one + wide, wide + one + one} {
		if _, err := input.ParseCertificates([]byte(mixed)); !strings.Contains(fmt.Sprint(err), "as UTF-8") {
			t.Errorf("a bundle in two encodings: %v", err)
		}
	}
	if _, err := input.ParseCertificates(inUTF16(binary.LittleEndian, one)); !strings.Contains(fmt.Sprint(err), "save it as UTF-8") {
		t.Errorf("UTF-16 without a mark: %v", err)
	}
}

func FuzzSavedFiles(f *testing.F) {
	for _, seed := range []string{"", "a: [*, b]\n---\n", "\xff\xfea\x00", "-----BEGIN A-----\n-----END A-----"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		before := bytes.Clone(content)
		_, _ = input.ParseKeyPair(content, content)
		if _, err := input.ParseYAML(content, input.Settings); err != nil && !errors.As(err, new(input.Problem)) {
			t.Errorf("%T", err)
		}
		if !bytes.Equal(input.SecretVariants(content, 1)[0], before) {
			t.Error("a secret is not accepted as it is")
		}
	})
}
