package config

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
)

// Limits bound what a client may cost.
type Limits struct {
	// Of one replica.
	MaxMessageSize         int // bytes of one received gRPC message
	SessionsPerReplica     int
	SessionsPerHost        int
	RegistrationsPerSecond int // of one host
	ConnectionDetails      int // of one node
	NorthboundCalls        int // in flight on one listener
	NorthboundCallsPerHost int

	Fleet FleetLimits
}

// FleetLimits are part of the fleet configuration. Zero stands for the state's default.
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

// Bounds of max_message_size in MiB: a node may send 4 (upstream's own limit),
// and gRPC cannot receive more than 2 GiB.
const (
	minMessageSize = 4
	maxMessageSize = 2047
)

func positive[T int | uint32](to *T) decode { return integer(to, 1, math.MaxInt32) }

func (l *Limits) decode(v value) {
	v.object(fields{
		"max_message_size":          mebibytes(&l.MaxMessageSize, minMessageSize, maxMessageSize),
		"sessions_per_replica":      positive(&l.SessionsPerReplica),
		"sessions_per_host":         positive(&l.SessionsPerHost),
		"registrations_per_second":  positive(&l.RegistrationsPerSecond),
		"connection_details":        positive(&l.ConnectionDetails),
		"northbound_calls":          positive(&l.NorthboundCalls),
		"northbound_calls_per_host": positive(&l.NorthboundCallsPerHost),
		"groups":                    positive(&l.Fleet.Groups),
		"links":                     positive(&l.Fleet.Links),
		"sessions_per_group":        positive(&l.Fleet.SessionsPerGroup),
		// A node may reconnect before the end of its last stream is known.
		"sessions_per_node": integer(&l.Fleet.SessionsPerNode, 2, math.MaxInt32),
		"names_per_node":    positive(&l.Fleet.NamesPerNode),
		"names_per_group":   positive(&l.Fleet.NamesPerGroup),
	})
}

// mebibytes decodes a size into bytes. A number without a unit is in MiB.
func mebibytes(to *int, low, high int64) decode {
	return func(v value) {
		size, ok := parseSize(v.node.Value, mebibyte)
		if !ok || size < low*mebibyte || size > high*mebibyte {
			v.refuse(fmt.Sprintf("a whole number of MiB from %d to %d, such as %d or %[3]dMiB", low, high, *to/mebibyte), true)
			return
		}
		*to = int(size)
	}
}

// byteSize decodes a size. A number without a unit is in bytes.
func byteSize(to *uint64, low, high int64) decode {
	return func(v value) {
		size, ok := parseSize(v.node.Value, 1)
		if !ok || size < low || size > high {
			v.refuse(fmt.Sprintf("a whole number from %d to %d, or a size such as %dMiB", low, high, *to/mebibyte), true)
			return
		}
		*to = uint64(size) //nolint:gosec // It is not negative.
	}
}

// parseSize reads a number with a binary unit, or in the given one. MB and the like mean
// different sizes to different people.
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
func networks(to *[]netip.Prefix) decode {
	return func(v value) {
		v.list("a list of IP addresses or CIDR ranges", func(item value) {
			text, _ := item.text()
			if address, err := netip.ParseAddr(text); err == nil {
				*to = append(*to, netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen()))
			} else if prefix, err := netip.ParsePrefix(text); err == nil {
				*to = append(*to, prefix)
			} else {
				item.refuse("an IP address or a CIDR range", true)
			}
		})
	}
}
