package config

import (
	"math"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// connectionKeys returns the keys of enforce_node_connection.
func (c *Config) connectionKeys() table {
	return slices.Concat(c.EnforceNodeConnection.keys(), table{{
		name: "groups", isOwn: true, decode: optional(groupConnections(&c.GroupConnections)),
		byDefault: "none", meaning: "`{GROUP: {…}}` with the four keys above, for [the links of one group](#settings-of-links)",
	}})
}

// groupConnections decodes the connection settings of individual groups. An unknown key is an error,
// since ignoring it would leave the group with the setting that it was meant to override.
func groupConnections(to *map[string]EnforceNodeConnection) decodeFunc {
	return func(v value) {
		o := v.readObject()
		v.Problems = append(v.Problems, o.syntaxProblems...)
		*to = make(map[string]EnforceNodeConnection, len(o.keys))
		for _, group := range o.keyOrder {
			item := o.keys[group]
			if !validGroup(group) {
				item.Fail("no group has this name: accepted: " + acceptedGroup)
				continue
			}
			var e EnforceNodeConnection
			before := len(v.Problems)
			found := item.decodeStrictMap(e.keys().fields())
			switch {
			case len(v.Problems) > before:
			case found.hasValue("test_dials") && !e.NoTestDials:
				found.keys["test_dials"].Reject("false: a group can only turn test dials off", true)
			case e == EnforceNodeConnection{}:
				item.Fail("no setting: accepted: one or more of backoff, keepalive, test_dials, timeout")
			default:
				(*to)[group] = e
			}
		}
	}
}

// keys returns the keys that can be set for all groups, and for each group.
func (e *EnforceNodeConnection) keys() table {
	return table{{
		name: "backoff", decode: optional(milliseconds(&e.Backoff)),
		byDefault: "the node's own", meaning: "milliseconds between two attempts to connect, for the links of all nodes",
	}, {
		name: "timeout", decode: optional(milliseconds(&e.Timeout)),
		byDefault: "the node's own; for plain links and test dials 2 s, and 8 s after a failure",
		meaning:   "milliseconds for one attempt to connect, with its name lookup, for the links of all nodes",
	}, {
		name: "keepalive", decode: optional(e.decodeKeepalive),
		byDefault: "a ping after `3s`, answered within `5s`",
		meaning: "of the dialling end of each link: `tcp_keepalive`, `http2_keepalive`, `timeout`, " +
			"`keep_alive_while_idle`. `off` leaves it to the node",
	}, {
		name: "test_dials", isOwn: true, decode: optional(e.decodeTestDials),
		byDefault: "`true`",
		meaning: "a node retries a TLS link for ever and does nothing else meanwhile, " +
			"so first check that the endpoint answers; `false` for nodes whose own file names a proxy",
	}}
}

func milliseconds(to **uint32) decodeFunc {
	return func(v value) {
		*to = new(uint32)
		integer(*to, 0, math.MaxUint32)(v)
	}
}

func (e *EnforceNodeConnection) decodeKeepalive(v value) {
	switch {
	case v.Node.Kind != yaml.ScalarNode:
		e.Keepalive = nodeKeepalive(v)
	case strings.EqualFold(v.Node.Value, "off"), strings.EqualFold(v.Node.Value, "false"): // tools rewrite off to false
		e.NoKeepalive = true
	default:
		v.Reject("off, or a mapping with tcp_keepalive, http2_keepalive, timeout, keep_alive_while_idle", true)
	}
}

func (e *EnforceNodeConnection) decodeTestDials(v value) {
	testDials := true
	boolean(&testDials)(v)
	e.NoTestDials = !testDials
}

func nodeKeepalive(v value) *NodeKeepalive {
	k := &NodeKeepalive{TCPKeepalive: time.Minute, HTTP2Keepalive: time.Minute, Timeout: 10 * time.Second}
	v.decodeMap(fields{
		"tcp_keepalive":         duration(&k.TCPKeepalive),
		"http2_keepalive":       duration(&k.HTTP2Keepalive),
		"timeout":               duration(&k.Timeout),
		"keep_alive_while_idle": boolean(&k.KeepAliveWhileIdle),
	})
	return k
}
