package redact

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
)

const (
	// maxConfigBytes limits a connection's configuration. A bundle of all public CAs fits twice.
	maxConfigBytes = 1 << 20
	// maxDepth limits the nesting of a configuration. A node's own keys have four levels.
	maxDepth = 32
)

var errTooDeep = errors.New("the configuration is nested too deeply")

// Config returns the JSON of a connection's configuration with only its harmless values. Keys keep
// their order. A masked value becomes Mask, also a number or a boolean: 0 or false would read as the
// node's setting. Null and the empty string stay, since they show that nothing is set.
//
//	{"auth":{"type":"basic","password":"x"}}  →  {"auth":{"type":"basic","password":"(redacted)"}}
//
// Input that is not a JSON object, or exceeds the limits, becomes "{}".
func Config(config string) string {
	if config == "" || config == "{}" {
		return config
	}
	if len(config) > maxConfigBytes || !strings.HasPrefix(strings.TrimSpace(config), "{") {
		return "{}"
	}
	c := redactingCopier{in: json.NewDecoder(strings.NewReader(config))}
	c.in.UseNumber() // Unlimited retries are written as 2^64-1 attempts, which a float would round.
	c.encoder = json.NewEncoder(&c.out)
	c.encoder.SetEscapeHTML(false)
	if err := c.copyValue(clientSettings, 0); err != nil {
		return "{}"
	}
	return c.out.String()
}

// redactingCopier copies one JSON value token by token, and masks what its rules do not keep.
type redactingCopier struct {
	in      *json.Decoder
	out     bytes.Buffer
	encoder *json.Encoder // writes to out
}

func (c *redactingCopier) copyValue(r rule, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	token, err := c.in.Token()
	if err != nil {
		return err
	}
	switch token {
	case json.Delim('{'):
		return c.copyItems('{', '}', func() error { return c.copyMember(r, depth) })
	case json.Delim('['):
		return c.copyItems('[', ']', func() error { return c.copyValue(r, depth+1) })
	}
	return c.write(r.apply(token))
}

// copyItems copies the rest of an object or a list whose opening bracket was read.
func (c *redactingCopier) copyItems(opening, closing byte, item func() error) error {
	c.out.WriteByte(opening)
	for first := true; c.in.More(); first = false {
		if !first {
			c.out.WriteByte(',')
		}
		if err := item(); err != nil {
			return err
		}
	}
	c.out.WriteByte(closing)
	_, err := c.in.Token()
	return err
}

// copyMember copies a key of an object and its value.
func (c *redactingCopier) copyMember(parent rule, depth int) error {
	token, err := c.in.Token()
	if err != nil {
		return err
	}
	key, _ := token.(string) // An object's key is always a string.
	if err := c.write(key); err != nil {
		return err
	}
	c.out.WriteByte(':')
	return c.copyValue(parent.children[key], depth+1)
}

func (c *redactingCopier) write(scalar any) error {
	if err := c.encoder.Encode(scalar); err != nil {
		return err
	}
	c.out.Truncate(c.out.Len() - 1) // The encoder ends each value with a line break.
	return nil
}

// apply returns a JSON scalar as the rule allows it: unchanged, without a URL's credentials, or masked.
func (r rule) apply(scalar any) any {
	text, isText := scalar.(string)
	switch {
	case isText && r.isURL:
		return URL(text)
	case r.keep, scalar == nil, scalar == "":
		return scalar
	}
	return Mask
}
