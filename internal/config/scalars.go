package config

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// list decodes each element of a list. Null counts as an empty list.
func (v value) list(accepted string, each decodeFunc) {
	v.EachItem(accepted, func(item input.Value) { each(value{v.decoder, item}) })
}

// listOf decodes a list into a slice, with one decoder for each element. The slice is never nil.
func listOf[T any](to *[]T, accepted string, element func(*T) decodeFunc) decodeFunc {
	return func(v value) {
		*to = []T{}
		v.list(accepted, func(item value) {
			var decoded T
			element(&decoded)(item)
			*to = append(*to, decoded)
		})
	}
}

// ignore is the decoder of a key that has no effect. It accepts any value.
func ignore(value) {}

// optional wraps a decoder so that null is treated like an absent key.
func optional(inner decodeFunc) decodeFunc {
	return func(v value) {
		if !v.IsNull() {
			inner(v)
		}
	}
}

// nonEmptyStr decodes a string that is not empty.
func nonEmptyStr(to *string, accepted string) decodeFunc {
	return validStr(to, func(text string) bool { return text != "" }, accepted)
}

// validStr decodes a string that passes a check.
func validStr(to *string, valid func(string) bool, accepted string) decodeFunc {
	return func(v value) {
		if text, ok := v.Text(); ok && valid(text) {
			*to = text
			return
		}
		v.Reject(accepted, true)
	}
}

// filePath decodes the path of a file or a directory.
func filePath(to *string, accepted string) decodeFunc {
	return func(v value) {
		if nonEmptyStr(to, accepted)(v); strings.HasPrefix(*to, "~") || strings.HasPrefix(*to, "$") {
			v.Warn(fmt.Sprintf("value %s: only a shell expands ~ and $NAME, so this is below the working directory: "+
				"write the whole path, or ${env:HOME}", v.QuotedSource()))
		}
	}
}

// anyName decodes a name as it is written, also if it looks like a number or a boolean.
func anyName(to *string) decodeFunc {
	return func(v value) {
		if v.Node.Kind != yaml.ScalarNode || v.IsNull() {
			v.Reject("a string; put it into quotes", true)
			return
		}
		*to = v.Node.Value
	}
}

// anyStr decodes a string, also an empty one.
func anyStr(to *string) decodeFunc {
	return validStr(to, func(string) bool { return true }, "a string; put it into quotes")
}

// secret decodes a string whose value never appears in a message.
func secret(to *Secret) decodeFunc {
	return func(v value) {
		text, ok := v.Text()
		if !ok || text == "" {
			v.Reject("a string; put it into quotes", false)
			return
		}
		*to = Secret(text)
	}
}

// strList decodes a list of strings.
func strList(to *[]string) decodeFunc { return listOf(to, "a list of strings", anyStr) }

// boolean decodes true or false.
func boolean(to *bool) decodeFunc {
	return func(v value) {
		switch {
		case v.Node.Kind != yaml.ScalarNode:
		case strings.EqualFold(v.Node.Value, "true"):
			*to = true
			return
		case strings.EqualFold(v.Node.Value, "false"):
			*to = false
			return
		}
		v.Reject("true, false", true)
	}
}

// integer decodes a whole number within bounds. Quotes do not matter, so that
// a number may come from a reference.
func integer[T int | uint32 | uint64](to *T, low, high int64) decodeFunc {
	return func(v value) {
		n, err := strconv.ParseInt(v.Node.Value, 10, 64)
		if v.Node.Kind != yaml.ScalarNode || err != nil || n < low || n > high {
			v.Reject(fmt.Sprintf("a whole number from %d to %d", low, high), true)
			return
		}
		*to = T(n)
	}
}

// choice decodes one of a fixed set of words into the value that it maps to.
func choice[T ~string | uint16 | bool](to *T, words map[string]T) decodeFunc {
	return func(v value) {
		text, _ := v.Text()
		if chosen, ok := words[text]; ok {
			*to = chosen
			return
		}
		v.Reject(strings.Join(slices.Sorted(maps.Keys(words)), ", "), true)
	}
}

const acceptedDuration = `a duration such as "200ms", "60s" or "1h30m" (units ns, us, ms, s, m, h, d, w, y), or {secs: 60, nanos: 0}`

// duration decodes a duration in upstream's syntax, or as seconds and nanoseconds. Neither form allows
// a negative duration.
func duration(to *time.Duration) decodeFunc {
	return func(v value) {
		if v.Node.Kind == yaml.MappingNode {
			secondsAndNanos(v, to)
			return
		}
		text, ok := v.Text()
		if d, valid := input.ParseDuration(text); ok && valid {
			*to = d
			return
		}
		v.Reject(acceptedDuration, true)
	}
}

func secondsAndNanos(v value, to *time.Duration) {
	const maxSeconds = math.MaxInt64/int64(time.Second) - 1
	var seconds, nanos uint64
	found := v.decodeMap(fields{
		"secs":  integer(&seconds, 0, maxSeconds),
		"nanos": integer(&nanos, 0, int64(time.Second)-1),
	})
	found.require("secs", "whole seconds")
	*to = time.Duration(seconds)*time.Second + time.Duration(nanos)
}

// endpoint decodes an address to listen on, and rejects it if another key already uses it.
func endpoint(to *Endpoint) decodeFunc {
	return func(v value) {
		text, _ := v.Text()
		parsed, ok := parseEndpoint(text)
		if !ok {
			v.Reject(acceptedEndpoint, true)
			return
		}
		*to = parsed
		v.reserveEndpoint(parsed)
	}
}

// reserveEndpoint records that the key at v uses an endpoint. It adds an error if another key already uses it.
func (v value) reserveEndpoint(e Endpoint) {
	identity, ok := e.canonicalKey()
	if !ok {
		return
	}
	first, taken := v.usedEndpoints[identity]
	if !taken {
		v.usedEndpoints[identity] = v.Problem("")
		return
	}
	where := "the default"
	if first.Line > 0 {
		where = fmt.Sprintf("line %d", first.Line)
	}
	v.Fail(fmt.Sprintf("value %q: the same endpoint as %s (%s): accepted: each endpoint once", e.String(), first.Key, where))
}
