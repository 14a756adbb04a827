package redact

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
)

const (
	// maxConfigBytes has room for a bundle of all public CAs, twice.
	maxConfigBytes = 1 << 20
	// maxDepth is well above the four levels of a node's own keys.
	maxDepth = 32
)

var errTooDeep = errors.New("the configuration is nested too deeply")

// Config returns the JSON of a connection's configuration with only its harmless values. Keys keep their
// order and values their types, so a program that has read it still can. A masked string becomes Mask,
// a number 0 and a boolean false. Null and the empty string stay, since they show that nothing is set.
//
//	{"auth":{"type":"basic","password":"x"}}  →  {"auth":{"type":"basic","password":"(redacted)"}}
//
// What cannot be read as a JSON object within bounds becomes an empty one.
func Config(config string) string {
	if config == "" || config == "{}" {
		return config
	}
	if len(config) > maxConfigBytes || !strings.HasPrefix(strings.TrimSpace(config), "{") {
		return "{}"
	}
	c := copier{in: json.NewDecoder(strings.NewReader(config))}
	c.in.UseNumber() // "For ever" is 2^64-1 attempts, which a float would round.
	c.encoder = json.NewEncoder(&c.out)
	c.encoder.SetEscapeHTML(false)
	if err := c.value(clientSettings, 0); err != nil {
		return "{}"
	}
	return c.out.String()
}

// copier copies one JSON value token by token.
type copier struct {
	in      *json.Decoder
	out     bytes.Buffer
	encoder *json.Encoder // writes to out
}

func (c *copier) value(r rule, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	token, err := c.in.Token()
	if err != nil {
		return err
	}
	switch token {
	case json.Delim('{'):
		return c.items('{', '}', func() error { return c.member(r, depth) })
	case json.Delim('['):
		return c.items('[', ']', func() error { return c.value(r, depth+1) })
	}
	return c.write(r.apply(token))
}

// items copies the rest of an object or a list whose opening mark was read.
func (c *copier) items(opening, closing byte, item func() error) error {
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

// member copies a key of an object and its value.
func (c *copier) member(parent rule, depth int) error {
	token, err := c.in.Token()
	if err != nil {
		return err
	}
	key, _ := token.(string) // The decoder allows nothing else here.
	if err := c.write(key); err != nil {
		return err
	}
	c.out.WriteByte(':')
	return c.value(parent.keys[key], depth+1)
}

func (c *copier) write(scalar any) error {
	if err := c.encoder.Encode(scalar); err != nil {
		return err
	}
	c.out.Truncate(c.out.Len() - 1) // The encoder ends each value with a line break.
	return nil
}

// apply returns what is passed on of a string, a number, a boolean or null.
func (r rule) apply(scalar any) any {
	text, isText := scalar.(string)
	switch {
	case isText && r.isURL:
		return URL(text)
	case r.keep, scalar == nil, scalar == "":
		return scalar
	case isText:
		return Mask
	case scalar == true, scalar == false:
		return false
	}
	return 0
}
