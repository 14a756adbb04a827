package logging

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestLogLevelReachesEveryLogger(t *testing.T) {
	var out bytes.Buffer
	log := New(&out, hclog.Info, false)
	logger := log.Logger().Named("part").With("node", "a")
	logger.Debug("first")
	log.SetLevel(hclog.Debug)
	logger.Debug("second")
	if text := out.String(); strings.Contains(text, "first") || !strings.Contains(text, "[DEBUG] slim-cp.part: second: node=a") {
		t.Error(text)
	}
}

func TestLogFollowersChangeNothingThatIsWritten(t *testing.T) {
	var out bytes.Buffer
	log := New(&out, hclog.Info, false)
	debug, stop := log.Follow(hclog.Debug, "wanted")
	info, _ := log.Follow(hclog.Info, "")
	for range maxRecentLines + 5 {
		log.Logger().Debug("wanted")
		log.Logger().Debug("other")
	}
	stop()
	if len(debug.Lines) != maxRecentLines || debug.Dropped.Load() != 5 || len(info.Lines) > 0 {
		t.Errorf("%d lines, %d dropped; %d at level info", len(debug.Lines), debug.Dropped.Load(), len(info.Lines))
	}
	if out.Len() > 0 || len(log.Recent()) > 0 || log.Logger().IsDebug() {
		t.Errorf("debug lines are written, kept, or still formatted: %.100s", &out)
	}
}

func TestLogKeepsTheLastLines(t *testing.T) {
	log := New(io.Discard, hclog.Info, false)
	for i := range 1200 {
		log.Logger().Info("line", "n", i)
	}
	log.Logger().Info(strings.Repeat("x", 1<<20))
	if kept := log.Recent(); len(kept) != 1000 || !strings.HasSuffix(kept[0], "n=201") || len(kept[999]) > maxRecentLineBytes {
		t.Errorf("%d lines from %q", len(kept), kept[0])
	}
}

func TestLogInJSONHasNoOtherLines(t *testing.T) {
	var out bytes.Buffer
	writer := NewWriter(&out)
	logger := New(writer, hclog.Info, true).Logger().Named("part").With("took", time.Second)
	logger.Warn("two\nlines", "count", 3, "wait", time.Minute, "error", errors.New("broken"))
	fmt.Fprintln(writer, "Error: the disk failed")
	if err := writer.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range bytes.Lines(out.Bytes()) {
		var object map[string]any
		if err := json.Unmarshal(line, &object); err != nil || object["@timestamp"] == nil {
			t.Fatalf("%s: %v", line, err)
		}
		delete(object, "@timestamp")
		got = append(got, fmt.Sprint(object))
	}
	const want = "[map[@level:warn @message:two\nlines @module:slim-cp.part count:3 error:broken took:1s wait:1m0s] map[@level:error @message:Error: the disk failed]]"
	if fmt.Sprint(got) != want {
		t.Error(got)
	}
}

func TestLogKeepsAValueInsideItsField(t *testing.T) {
	for _, text := range []string{`a" forged="b`, `a\" forged=\"b`, `a b\`} {
		for _, value := range []any{text, errors.New(text), bytes.NewBufferString(text)} {
			var out bytes.Buffer
			New(&out, hclog.Info, false).Logger().With("first", value).Info("line", "second", value)
			if want := fmt.Sprintf(": line: first=%q second=%[1]q\n", text); !strings.HasSuffix(out.String(), want) {
				t.Errorf("a %T gives %s", value, &out)
			}
		}
	}
}
