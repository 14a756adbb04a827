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

func (l *Limits) decode(v value) {
	v.decodeMap(fields{
		"max_message_size":          mebibytes(&l.MaxMessageSize, minMessageSize, maxMessageSize),
		"sessions_per_replica":      positiveInt(&l.SessionsPerReplica),
		"sessions_per_host":         positiveInt(&l.SessionsPerHost),
		"registrations_per_second":  positiveInt(&l.RegistrationsPerSecond),
		"connection_details":        positiveInt(&l.ConnectionDetails),
		"northbound_calls":          positiveInt(&l.NorthboundCalls),
		"northbound_calls_per_host": positiveInt(&l.NorthboundCallsPerHost),
		"groups":                    positiveInt(&l.Fleet.Groups),
		"links":                     positiveInt(&l.Fleet.Links),
		"sessions_per_group":        positiveInt(&l.Fleet.SessionsPerGroup),
		// The minimum is 2, since a node may reconnect before the end of its previous stream is noticed.
		"sessions_per_node": integer(&l.Fleet.SessionsPerNode, 2, math.MaxInt32),
		"names_per_node":    positiveInt(&l.Fleet.NamesPerNode),
		"names_per_group":   positiveInt(&l.Fleet.NamesPerGroup),
	})
}

// mebibytes decodes a size into bytes. A number without a unit is in MiB.
func mebibytes(to *int, low, high int64) decodeFunc {
	return func(v value) {
		size, ok := parseSize(v.node.Value, mebibyte)
		if !ok || size < low*mebibyte || size > high*mebibyte {
			v.rejectValue(fmt.Sprintf("a whole number of MiB from %d to %d, such as %d or %[3]dMiB", low, high, *to/mebibyte), true)
			return
		}
		*to = int(size)
	}
}

// byteSize decodes a size. A number without a unit is in bytes.
func byteSize(to *uint64, low, high int64) decodeFunc {
	return func(v value) {
		size, ok := parseSize(v.node.Value, 1)
		if !ok || size < low || size > high {
			v.rejectValue(fmt.Sprintf("a whole number from %d to %d, or a size such as %dMiB", low, high, *to/mebibyte), true)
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
			text, _ := item.text()
			if address, err := netip.ParseAddr(text); err == nil {
				*to = append(*to, netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen()))
			} else if prefix, err := netip.ParsePrefix(text); err == nil {
				*to = append(*to, prefix)
			} else {
				item.rejectValue("an IP address or a CIDR range", true)
			}
		})
	}
}
