package caller

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/peer"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestCallerOnAUnixSocketHasItsUser(t *testing.T) {
	address := &net.UnixAddr{Name: filepath.Join(t.TempDir(), "s"), Net: "unix"}
	listener := must.Value(net.ListenUnix("unix", address))
	defer listener.Close()
	defer must.Value(net.DialUnix("unix", nil, address)).Close()
	conn := WithUser(must.Value(listener.AcceptUnix()))
	defer conn.Close()
	c := FromPeer(peer.NewContext(t.Context(), &peer.Peer{Addr: conn.RemoteAddr(), LocalAddr: conn.LocalAddr()}))
	hasUser := strings.HasPrefix(c.Name, localUser+" ") && strings.Contains(c.Name, fmt.Sprintf("(uid %d)", os.Getuid()))
	if !hasUser || c.Address != address.Name || !slices.Equal(c.Names, []string{localUser}) {
		t.Errorf("the caller is %+v", c)
	}
}

func TestUserBehindSudoIsNamed(t *testing.T) {
	if got := (account{uid: 0, loginUID: 4242424}).describe(); got != "root (uid 0), logged in as (uid 4242424)" {
		t.Error(got)
	}
}
