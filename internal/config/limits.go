package config

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
)

// Limits restricts the resources that clients may use.
type Limits struct {
	// These limits apply to each replica.
	MaxMessageSize         int // bytes of one received gRPC message
	SessionsPerReplica     int
	SessionsPerHost        int
	RegistrationsPerSecond int // per host
	ConnectionDetails      int // endpoints per node
	NorthboundCalls        int // in flight on one listener
	NorthboundCallsPerHost int

	Fleet FleetLimits
}

// FleetLimits are the limits that belong to the fleet configuration. Zero means the state machine's default.
type FleetLimits struct {
	Groups, Links                     uint32
	SessionsPerGroup, SessionsPerNode uint32
	NamesPerNode, NamesPerGroup       uint32
}

func defaultLimits() Limits {
	return Limits{
		MaxMessageSize:     64 * mebibyte,
		SessionsPerReplica: 20_000, SessionsPerHost: 10_000, RegistrationsPerSecond: 500, ConnectionDetails: 16,
		NorthboundCalls: 4096, NorthboundCallsPerHost: 512,
	}
}

// Bounds of max_message_size, in MiB. A node may send 4 MiB (upstream's own limit), and gRPC cannot
// receive more than 2 GiB.
const (
	minMessageSize = 4
	maxMessageSize = 2047
)

func positiveInt[T int | uint32](to *T) decodeFunc { return integer(to, 1, math.MaxInt32) }

func (l *Limits) keys() table {
	return table{{
		name: "max_message_size", decode: mebibytes(&l.MaxMessageSize, minMessageSize, maxMessageSize),
		startOnly: &l.MaxMessageSize,
		byDefault: "`64`",
		meaning: "MiB in one message on a node's control stream to a replica, from 4 to 2047. " +
			"Applications have [another limit](applications.md#maximum-message-size)",
	}, {
		name: "sessions_per_replica", decode: positiveInt(&l.SessionsPerReplica), startOnly: &l.SessionsPerReplica,
		byDefault: "`20000`", meaning: "streams of nodes on this replica. [What happens at each limit](security.md#limits)",
	}, {
		name: "sessions_per_host", decode: positiveInt(&l.SessionsPerHost), startOnly: &l.SessionsPerHost,
		byDefault: "`10000`", meaning: "streams of nodes from one host on this replica",
	}, {
		name: "registrations_per_second", decode: positiveInt(&l.RegistrationsPerSecond), startOnly: &l.RegistrationsPerSecond,
		byDefault: "`500`", meaning: "of one host on this replica; four times as many may come at once",
	}, {
		name: "connection_details", decode: positiveInt(&l.ConnectionDetails), startOnly: &l.ConnectionDetails,
		byDefault: "`16`", meaning: "endpoints of one node",
	}, {
		name: "northbound_calls", decode: positiveInt(&l.NorthboundCalls), startOnly: &l.NorthboundCalls,
		byDefault: "`4096`", meaning: "calls in flight on one northbound listener",
	}, {
		name: "northbound_calls_per_host", decode: positiveInt(&l.NorthboundCallsPerHost), startOnly: &l.NorthboundCallsPerHost,
		byDefault: "`512`", meaning: "calls of one host in flight on one northbound listener",
	}, {
		name: "groups", decode: positiveInt(&l.Fleet.Groups),
		byDefault: "1000", meaning: "groups with nodes; a limit of the fleet",
	}, {
		name: "links", decode: positiveInt(&l.Fleet.Links),
		byDefault: "100000", meaning: "links between groups; a limit of the fleet",
	}, {
		name: "sessions_per_group", decode: positiveInt(&l.Fleet.SessionsPerGroup),
		byDefault: "5000", meaning: "nodes of one group; a node counts once, until it departs; a limit of the fleet",
	}, {
		// The minimum is 2, since a node may reconnect before the end of its previous stream is noticed.
		name: "sessions_per_node", decode: integer(&l.Fleet.SessionsPerNode, 2, math.MaxInt32),
		byDefault: "16", meaning: "streams with one node id; a limit of the fleet",
	}, {
		name: "names_per_node", decode: positiveInt(&l.Fleet.NamesPerNode),
		byDefault: "20000", meaning: "names that one node announces; a limit of the fleet",
	}, {
		name: "names_per_group", decode: positiveInt(&l.Fleet.NamesPerGroup),
		byDefault: "100000", meaning: "names that the nodes of one group announce, added up; a limit of the fleet",
	}}
}

// mebibytes decodes a size into bytes. A number without a unit is in MiB.
func mebibytes(to *int, low, high int64) decodeFunc {
	return func(v value) {
		size, ok := parseSize(v.Node.Value, mebibyte)
		if !ok || size < low*mebibyte || size > high*mebibyte {
			v.Reject(fmt.Sprintf("a whole number of MiB from %d to %d, such as %d or %[3]dMiB", low, high, *to/mebibyte), true)
			return
		}
		*to = int(size)
	}
}

// byteSize decodes a size. A number without a unit is in bytes.
func byteSize(to *uint64, low, high int64) decodeFunc {
	return func(v value) {
		size, ok := parseSize(v.Node.Value, 1)
		if !ok || size < low || size > high {
			v.Reject(fmt.Sprintf("a whole number from %d to %d, or a size such as %dMiB", low, high, *to/mebibyte), true)
			return
		}
		*to = uint64(size) //nolint:gosec // It is not negative.
	}
}

// parseSize parses a size with a binary suffix, or a plain number in the given unit, and returns bytes.
// Suffixes such as MB are rejected as ambiguous.
func parseSize(text string, unit int64) (int64, bool) {
	for suffix, bytes := range map[string]int64{"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30} {
		if number, ok := strings.CutSuffix(strings.TrimSuffix(text, "B"), suffix); ok {
			text, unit = strings.TrimSpace(number), bytes
		}
	}
	count, err := strconv.ParseInt(text, 10, 64)
	return count * unit, err == nil && count >= 0 && count <= math.MaxInt64/unit
}

// networks decodes a list of IP addresses and CIDR ranges.
func networks(to *[]netip.Prefix) decodeFunc {
	return func(v value) {
		v.list("a list of IP addresses or CIDR ranges", func(item value) {
			text, _ := item.Text()
			if address, err := netip.ParseAddr(text); err == nil {
				*to = append(*to, netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen()))
			} else if prefix, err := netip.ParsePrefix(text); err == nil {
				*to = append(*to, prefix)
			} else {
				item.Reject("an IP address or a CIDR range", true)
			}
		})
	}
}
