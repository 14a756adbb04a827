package parts_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/internal/network/parts"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func longAnswer(bytes int) *slimcppb.RelayAnswer {
	return &slimcppb.RelayAnswer{CallId: 7, MessageId: strings.Repeat("x", bytes)}
}

func partsOf(t *testing.T, message proto.Message) (all []*slimcppb.Part) {
	t.Helper()
	pieces, err := parts.Of(message)
	if err != nil {
		t.Fatal(err)
	}
	for part := range pieces {
		all = append(all, part)
	}
	return all
}

// What is sent in parts comes out as it was, one message behind the other.
func TestPartsBecomeTheMessage(t *testing.T) {
	memory := budget.NewMemory(10<<20, 10<<20)
	assembly := parts.NewAssembly(memory, parts.MaxBytes, func() { t.Error("it expired") })
	defer assembly.Close()
	around := proto.Size(longAnswer(parts.Bytes)) - parts.Bytes // what is beside the text
	for _, bytes := range []int{1, parts.Bytes - around, parts.Bytes - around + 1, 3*parts.Bytes + 1, 1 << 20} {
		sent, got := longAnswer(bytes), &slimcppb.RelayAnswer{}
		all := partsOf(t, sent)
		if long := parts.Long(sent); long != (len(all) > 1) {
			t.Errorf("%d bytes are long: %t, and have %d parts", bytes, long, len(all))
		}
		for i, part := range all {
			complete, err := assembly.Add(t.Context(), part, got)
			if err != nil {
				t.Fatal(err)
			}
			if complete != (i == len(all)-1) {
				t.Errorf("%d bytes: complete with part %d of %d: %t", bytes, i+1, len(all), complete)
			}
		}
		if !proto.Equal(sent, got) {
			t.Errorf("%d bytes came out as something else", bytes)
		}
		if used := memory.Used(); used != 0 {
			t.Errorf("%d bytes of memory are kept", used)
		}
	}
}

// A receiver accepts messages of up to its own limit, which is at most that of all.
func TestReceiversLimitMessages(t *testing.T) {
	const limit = 1000
	for size, want := range map[int]bool{limit - 1: true, limit: true, limit + 1: false} {
		sent := longAnswer(size - (proto.Size(longAnswer(limit)) - limit))
		assembly := parts.NewAssembly(budget.NewMemory(1<<20, 0), limit, func() {})
		complete, err := assembly.Add(t.Context(), partsOf(t, sent)[0], &slimcppb.RelayAnswer{})
		if proto.Size(sent) != size || complete != want || (err == nil) != want {
			t.Errorf("%d bytes, at most %d: complete %t, %v", proto.Size(sent), limit, complete, err)
		}
		assembly.Close()
	}
	assembly := parts.NewAssembly(budget.NewMemory(1<<20, 0), 2*parts.MaxBytes, func() {})
	defer assembly.Close()
	if _, err := assembly.Add(t.Context(), &slimcppb.Part{Size: parts.MaxBytes + 1, Data: []byte("a")}, &slimcppb.RelayAnswer{}); err == nil {
		t.Error("a message longer than any was begun")
	}
}

// Parts that are not those of a message end the stream.
func TestPartsOutOfOrder(t *testing.T) {
	all := partsOf(t, longAnswer(2*parts.Bytes))
	short, err := proto.Marshal(longAnswer(10))
	if err != nil {
		t.Fatal(err)
	}
	for name, sent := range map[string][]*slimcppb.Part{
		"no first part":     {all[1]},
		"two first parts":   {all[0], all[0]},
		"an empty part":     {all[0], {}},
		"a part too long":   {{Size: 1 << 20, Data: make([]byte, parts.Bytes+1)}},
		"more than said":    {{Size: 3, Data: []byte("abcd")}},
		"a byte too many":   {{Size: uint64(len(short)) - 1, Data: short}},
		"a size too large":  {{Size: parts.MaxBytes + 1, Data: []byte("a")}},
		"a size above all":  {{Size: 1 << 63, Data: []byte("a")}},
		"no message":        {{Size: 3, Data: []byte{0xff, 0xff, 0xff}}},
		"many empty values": {{Size: parts.Bytes, Data: []byte(strings.Repeat("\x32\x00", parts.Bytes/2))}},
	} {
		memory := budget.NewMemory(1<<30, 1<<30)
		assembly := parts.NewAssembly(memory, parts.MaxBytes, func() {})
		var err error
		for _, part := range sent {
			if _, err = assembly.Add(t.Context(), part, &slimcppb.RelayAnswer{}); err != nil {
				break
			}
		}
		if err == nil {
			t.Errorf("%s: it was taken", name)
		}
		assembly.Close()
		if used := memory.Used(); used != 0 {
			t.Errorf("%s: %d bytes of memory are kept", name, used)
		}
	}
}

// Ten long messages at once take no more memory than there is for them: they are read
// one after the other, and who gives up makes room.
func TestLongMessagesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := budget.NewMemory(budget.Cost(parts.Bytes*2+100), 0)
		all := partsOf(t, longAnswer(2*parts.Bytes))
		begun := make(chan *parts.Assembly, 10)
		ctx, cancel := context.WithCancel(t.Context())
		failed := make(chan error, 10)
		for range 10 {
			go func() {
				assembly := parts.NewAssembly(memory, parts.MaxBytes, func() {})
				if _, err := assembly.Add(ctx, all[0], &slimcppb.RelayAnswer{}); err != nil {
					failed <- err
					return
				}
				begun <- assembly
			}()
		}
		synctest.Wait()
		if len(begun) != 1 || memory.Used() > memory.Limit() {
			t.Errorf("%d messages are being read, %d bytes are taken of %d", len(begun), memory.Used(), memory.Limit())
		}
		(<-begun).Close()
		synctest.Wait()
		if len(begun) != 1 {
			t.Errorf("%d messages are being read behind the first", len(begun))
		}
		cancel()
		synctest.Wait()
		(<-begun).Close()
		for range 8 {
			if err := <-failed; !errors.Is(err, context.Canceled) {
				t.Errorf("one that gave up: %v", err)
			}
		}
		if used := memory.Used(); used != 0 {
			t.Errorf("%d bytes of memory are kept", used)
		}
	})
}

// Who begins a message and does not go on is not waited for.
func TestSlowMessageExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expired := make(chan struct{})
		assembly := parts.NewAssembly(budget.NewMemory(10<<20, 0), parts.MaxBytes, func() { close(expired) })
		defer assembly.Close()
		begun := time.Now()
		if _, err := assembly.Add(t.Context(), partsOf(t, longAnswer(2*parts.Bytes))[0], &slimcppb.RelayAnswer{}); err != nil {
			t.Fatal(err)
		}
		<-expired // or the bubble is stuck
		if took := time.Since(begun); took != parts.Timeout {
			t.Errorf("it expired after %s", took)
		}
	})
}

// A message that is complete, or was given up, leaves nothing behind: the stream goes on,
// and what comes next has to be a first part.
func TestCompleteMessageDoesNotExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		assembly := parts.NewAssembly(budget.NewMemory(10<<20, 0), parts.MaxBytes, func() { t.Error("it expired") })
		all := partsOf(t, longAnswer(2*parts.Bytes))
		for _, part := range all {
			if _, err := assembly.Add(t.Context(), part, &slimcppb.RelayAnswer{}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := assembly.Add(t.Context(), all[1], &slimcppb.RelayAnswer{}); !errors.Is(err, parts.ErrOutOfOrder) {
			t.Errorf("a part behind the last one: %v", err)
		}
		if _, err := assembly.Add(t.Context(), all[0], &slimcppb.RelayAnswer{}); err != nil {
			t.Error(err)
		}
		assembly.Close()
		<-time.After(2 * parts.Timeout)
	})
}
