package config

import (
	"math"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

func enforcedConnection(e *EnforceNodeConnection, groups *map[string]EnforceNodeConnection) decodeFunc {
	return func(v value) {
		known := connectionFields(e)
		known["groups"] = optional(groupConnections(groups))
		v.decodeMap(known)
	}
}

// groupConnections decodes the connection settings of individual groups. An unknown key is an error,
// since ignoring it would leave the group with the setting that it was meant to override.
func groupConnections(to *map[string]EnforceNodeConnection) decodeFunc {
	return func(v value) {
		o := v.readObject()
		v.problems = append(v.problems, o.syntaxProblems...)
		*to = make(map[string]EnforceNodeConnection, len(o.keys))
		for _, group := range o.keyOrder {
			item := o.keys[group]
			if !validGroup(group) {
				item.fail("no group has this name: accepted: " + acceptedGroup)
				continue
			}
			var e EnforceNodeConnection
			before := len(v.problems)
			found := item.decodeStrictMap(connectionFields(&e))
			switch {
			case len(v.problems) > before:
			case found.hasValue("test_dials") && !e.NoTestDials:
				found.keys["test_dials"].rejectValue("false: a group can only turn test dials off", true)
			case e == EnforceNodeConnection{}:
				item.fail("no setting: accepted: one or more of backoff, keepalive, test_dials, timeout")
			default:
				(*to)[group] = e
			}
		}
	}
}

func connectionFields(e *EnforceNodeConnection) fields {
	milliseconds := func(to **uint32) decodeFunc {
		return optional(func(v value) {
			*to = new(uint32)
			integer(*to, 0, math.MaxUint32)(v)
		})
	}
	return fields{
		"backoff": milliseconds(&e.Backoff),
		"timeout": milliseconds(&e.Timeout),
		"keepalive": optional(func(v value) {
			switch {
			case v.node.Kind != yaml.ScalarNode:
				e.Keepalive = nodeKeepalive(v)
			case strings.EqualFold(v.node.Value, "off"), strings.EqualFold(v.node.Value, "false"): // tools rewrite off to false
				e.NoKeepalive = true
			default:
				v.rejectValue("off, or a mapping with tcp_keepalive, http2_keepalive, timeout, keep_alive_while_idle", true)
			}
		}),
		"test_dials": optional(func(v value) {
			testDials := true
			boolean(&testDials)(v)
			e.NoTestDials = !testDials
		}),
	}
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
