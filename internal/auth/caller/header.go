package caller

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// HeaderKey is the metadata key under which replicas pass a Caller on to each other.
const HeaderKey = "slimcp-caller"

const (
	// MaxNameBytes limits a caller's name to the length of the longest SPIFFE id.
	MaxNameBytes = 2048
	// MaxAddressBytes limits a caller's address, which may be an IPv6 address with zone and port, or
	// the path of a Unix socket.
	MaxAddressBytes = 253
	// maxHeaderBytes bounds an encoded Caller. Escaping may turn each byte of a name into three.
	maxHeaderBytes = 8 << 10
)

// headerVersion is the first field of a header. Another version may give the remaining fields other meanings.
const headerVersion = "1"

// Positions of the fields in a header.
const (
	fieldVersion = iota
	fieldRole
	fieldAuthMethod
	fieldLocality
	fieldName
	fieldAddress
	fieldCount
)

const (
	local  = "local"
	remote = "remote"
)

// ErrHeader is wrapped by the errors of Header and ParseHeader.
var ErrHeader = errors.New("wrong header of a caller")

// Header encodes the caller as the value of the gRPC metadata key HeaderKey.
func (c Caller) Header() (string, error) {
	if err := c.validate(); err != nil {
		return "", err
	}
	return c.encode(), nil
}

func (c Caller) encode() string {
	locality := remote
	if c.Local {
		locality = local
	}
	parts := [fieldCount]string{headerVersion, c.Role.String(), c.AuthMethod.String(), locality, url.QueryEscape(c.Name), url.QueryEscape(c.Address)}
	return strings.Join(parts[:], " ")
}

// validate rejects a Caller with an unknown role or authentication method, an overlong name or address,
// or a name that contradicts its method.
func (c Caller) validate() error {
	switch {
	case int(c.Role) >= len(roleNames):
		return fmt.Errorf("%w: role %s", ErrHeader, c.Role)
	case int(c.AuthMethod) >= len(authMethodNames):
		return fmt.Errorf("%w: proof %s", ErrHeader, c.AuthMethod)
	case len(c.Name) > MaxNameBytes:
		return fmt.Errorf("%w: a name of %d bytes, accepted are %d", ErrHeader, len(c.Name), MaxNameBytes)
	case len(c.Address) > MaxAddressBytes:
		return fmt.Errorf("%w: an address of %d bytes, accepted are %d", ErrHeader, len(c.Address), MaxAddressBytes)
	case (c.AuthMethod == None) != (c.Name == ""):
		return fmt.Errorf("%w: name %.64q with proof %s", ErrHeader, c.Name, c.AuthMethod)
	}
	return nil
}

// ParseHeader decodes the result of Header. It rejects the whole header if any of its values is unknown.
func ParseHeader(header string) (Caller, error) {
	if len(header) > maxHeaderBytes {
		return Caller{}, fmt.Errorf("%w: %d bytes, accepted are %d", ErrHeader, len(header), maxHeaderBytes)
	}
	parts := strings.Split(header, " ")
	if len(parts) != fieldCount || parts[fieldVersion] != headerVersion {
		return Caller{}, fmt.Errorf("%w: %.64q", ErrHeader, header)
	}
	role, err := ParseRole(parts[fieldRole])
	if err != nil {
		return Caller{}, fmt.Errorf("%w: %w", ErrHeader, err)
	}
	proof := slices.Index(authMethodNames, parts[fieldAuthMethod])
	if proof < 0 {
		return Caller{}, fmt.Errorf("%w: proof %.64q", ErrHeader, parts[fieldAuthMethod])
	}
	c := Caller{Role: role, AuthMethod: AuthMethod(proof), Local: parts[fieldLocality] == local}
	if c.Name, err = url.QueryUnescape(parts[fieldName]); err == nil {
		c.Address, err = url.QueryUnescape(parts[fieldAddress])
	}
	if err != nil {
		return Caller{}, fmt.Errorf("%w: %w", ErrHeader, err)
	}
	if err := c.validate(); err != nil {
		return Caller{}, err
	}
	if c.encode() != header { // accept only the canonical encoding
		return Caller{}, fmt.Errorf("%w: %.64q", ErrHeader, header)
	}
	return c, nil
}
