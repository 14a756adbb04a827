//go:build drills

package drills_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// oneHub is twoHubs without the standby.
var oneHub = held(layout{fleet: "a1@1 b1@2 h1@1", links: "ah bh", talk: "ab", diallers: "ab"})

// copyDrills boot a restored image of a hub beside the original, with another address. Their watch outlasts the
// minute for which a returning hub waits for its routes.
var copyDrills = []drill{
	{name: "held-hub-copied", layout: twoHubs, wanted: 10 * s, watch: 70 * s, only: mutual, once: true, fault: copyHub},
	{name: "held-only-hub-copied", layout: oneHub, wanted: 10 * s, watch: 70 * s, only: mutual, once: true, fault: copyHub},
}

// copyHub returns when status names the duplicate. The copy's sidecar tries another replica first than the original's.
func copyHub(l *lab) {
	hub, host := l.gateway("h"), l.net.add(int('h'))
	copied := &machine{host: host, name: "copy", args: l.argsOfCopy(hub, hub.args)}
	copied.sidecar = &machine{host: host, name: "copy-sidecar", args: l.argsOfCopy(hub, hub.sidecar.args)}
	l.startNodes(copied)
	isNamed := func() bool {
		out, _ := l.ask(l.asked, "status", "--strict", "-o", "wide") // The exit code repeats the verdict.
		return strings.Contains(out, "two processes with one id: "+hub.id())
	}
	if !poll(10*time.Second, isNamed) {
		l.t.Errorf("status does not name the copy\n%s", l.state())
	}
}

// argsOfCopy returns the command line of a hub's node or sidecar for its copy. The last argument is the file with
// its settings, in which only the sidecar's directory changes.
func (l *lab) argsOfCopy(hub *machine, args []string) []string {
	args = slices.Clone(args)
	file := &args[len(args)-1]
	text, err := os.ReadFile(*file)
	must.Succeed(l.t, err)
	*file = l.write("copy-of-"+filepath.Base(*file), strings.ReplaceAll(string(text), hub.sidecar.name, "copy-sidecar"))
	args[slices.Index(args, filepath.Join(l.folder, hub.name+".hosts"))] = filepath.Join(l.folder, "b1.hosts")
	return args
}
