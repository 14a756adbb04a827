package caller_test

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
)

func TestRolesAreOrdered(t *testing.T) {
	roles := []caller.Role{caller.NoRole, caller.Reader, caller.Operator, caller.Admin}
	for i, role := range roles {
		if i > 0 && roles[i-1] >= role {
			t.Errorf("%s is not above %s", role, roles[i-1])
		}
		if parsed, err := caller.ParseRole(role.String()); err != nil || parsed != role {
			t.Errorf("%s: %v, %v", role, parsed, err)
		}
	}
	for _, name := range []string{"", "Admin", "root", "admin ", "unknown(4)"} {
		if role, err := caller.ParseRole(name); err == nil || role != caller.NoRole {
			t.Errorf("%q is taken for %s", name, role)
		}
	}
}

func TestContextCarriesACaller(t *testing.T) {
	if c, ok := caller.FromContext(context.Background()); ok {
		t.Errorf("a context without a caller carries %+v", c)
	}
	want := caller.Caller{Name: "alice", AuthMethod: caller.Basic, Address: "192.0.2.1:5", Role: caller.Operator}
	if c, ok := caller.FromContext(caller.NewContext(context.Background(), want)); !ok || !reflect.DeepEqual(c, want) {
		t.Errorf("%+v, %v", c, ok)
	}
}

func TestHeaderCarriesACaller(t *testing.T) {
	long := strings.Repeat("ö", caller.MaxNameBytes/len("ö"))
	for _, c := range []caller.Caller{
		{},
		{Address: "@", Local: true, Role: caller.Admin},
		{Name: "uid 0", AuthMethod: caller.Unix, Address: "/run/slim-cp.sock", Local: true, Role: caller.Admin},
		{Name: "spiffe://example.org/ops", AuthMethod: caller.SPIRE, Address: "[2001:db8::1%eth0]:5", Role: caller.Reader},
		{Name: "a b\n+%20\x00\xff", AuthMethod: caller.OIDC, Address: "192.0.2.1:5", Role: caller.NoRole},
		{Name: long, AuthMethod: caller.JWT, Address: strings.Repeat("\x01", caller.MaxAddressBytes)},
		{Name: "ops", AuthMethod: caller.Certificate}, {Name: "ops", AuthMethod: caller.Basic},
	} {
		header, err := c.Header()
		if err != nil {
			t.Errorf("%+v: %v", c, err)
			continue
		}
		if strings.ContainsFunc(header, func(r rune) bool { return r < ' ' || r > '~' }) {
			t.Errorf("%q cannot be a header", header)
		}
		if back, err := caller.ParseHeader(header); err != nil || !reflect.DeepEqual(back, c) {
			t.Errorf("%q: %+v, %v", header, back, err)
		}
	}
}

func TestNoHeaderForWhatIsNoCaller(t *testing.T) {
	for _, c := range []caller.Caller{
		{Role: caller.Admin + 1},
		{Name: "a", AuthMethod: caller.SPIRE + 1},
		{Name: "a"},
		{AuthMethod: caller.Basic},
		{Name: strings.Repeat("a", caller.MaxNameBytes+1), AuthMethod: caller.Basic},
		{Address: strings.Repeat("a", caller.MaxAddressBytes+1)},
	} {
		if header, err := c.Header(); !errors.Is(err, caller.ErrHeader) {
			t.Errorf("%.80q: %v", header, err)
		}
	}
}

// wrongHeaders are none that Header returns.
var wrongHeaders = []string{
	"", "1", " ", "1 admin", "2 admin none local  ", "1 admin none local ", "1 admin none local   ",
	"1 root none local  ", "1 unknown(4) none local  ", "1 admin passport local a b", "1 admin none near  ", "1 admin none LOCAL  ",
	"1 admin none local a b", "1 admin basic local  b", "1 admin basic local %zz b", "1 admin basic local %61 b", "1 admin basic local a%2fb c",
	"1 Admin basic local a b", " 1 admin basic local a b", "1 admin basic local a b ", "1 admin basic local a b\n", "1 admin basic local a\tb c",
	"1 admin basic local " + strings.Repeat("a", caller.MaxNameBytes+1) + " b",
	"1 admin basic local a " + strings.Repeat("b", caller.MaxAddressBytes+1),
	strings.Repeat(" ", 1<<20),
}

func TestHeadersAreTakenWholeOrRefused(t *testing.T) {
	for _, header := range wrongHeaders {
		c, err := caller.ParseHeader(header)
		if !errors.Is(err, caller.ErrHeader) || !reflect.DeepEqual(c, caller.Caller{}) {
			t.Errorf("%.80q: %+v, %v", header, c, err)
		} else if len(err.Error()) > 400 || strings.Contains(err.Error(), "\n") {
			t.Errorf("%.80q is refused with %q", header, err)
		}
	}
}

// FuzzHeader checks that each text that is taken is the one encoding of its caller.
func FuzzHeader(f *testing.F) {
	for _, header := range wrongHeaders {
		f.Add(header)
	}
	f.Add("1 admin basic local a b")
	f.Fuzz(func(t *testing.T, header string) {
		c, err := caller.ParseHeader(header)
		if err != nil {
			return
		}
		if back, err := c.Header(); err != nil || back != header {
			t.Fatalf("%q became %q, %v", header, back, err)
		}
		if len(c.Name) > caller.MaxNameBytes || len(c.Address) > caller.MaxAddressBytes || c.Role > caller.Admin || c.AuthMethod > caller.SPIRE {
			t.Fatalf("%q is %+v", header, c)
		}
	})
}
