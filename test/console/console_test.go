//go:build console

package console_test

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/test/process"
)

var pictures = flag.String("pictures", "", "folder for screenshots")

const browserTime = 5 * time.Minute

func build(t *testing.T) process.Binaries {
	t.Helper()
	binaries, err := process.Build()
	if err != nil {
		t.Fatal(err)
	}
	return binaries
}

func startFleet(t *testing.T, r *process.Replica, options dataplane.FleetOptions) *dataplane.Fleet {
	t.Helper()
	r.WaitStdout(t, process.StartedLine, time.Minute)
	options.Node = dataplane.NodeOptions{Servers: []dataplane.Server{{r.Southbound}}, ReconnectForever: true}
	fleet, err := dataplane.NewFleet(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fleet.Close)
	if err := cmp.Or(fleet.Start(), fleet.WaitRegistered(t.Context())); err != nil {
		t.Fatal(err)
	}
	return fleet
}

// browse plays a scenario of browser.mjs. It takes each step when the scenario asks for the next.
func browse(t *testing.T, r *process.Replica, scenario string, steps ...func()) {
	t.Helper()
	chromium, err := exec.LookPath(cmp.Or(os.Getenv("CHROMIUM"), "chromium"))
	if err != nil {
		t.Fatalf("install Chromium, or name it in CHROMIUM: %v", err)
	}
	browser := process.Start(t, process.Spec{Name: "browser", Path: "node", Args: []string{"browser.mjs", chromium, "http://" + r.Admin, scenario, *pictures}})
	for i, step := range steps {
		browser.WaitStdout(t, fmt.Sprint("step ", i+1), browserTime)
		step()
	}
	if code := browser.Wait(t, browserTime); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	t.Log(browser.Text(process.Stdout))
}

func TestConsoleOfThreeGroups(t *testing.T) {
	replicas := process.FormCluster(t, build(t), 3, `topology: {links: [{group: "*", neighbors: ["*"]}]}`)
	fleet := startFleet(t, replicas[1], dataplane.FleetOptions{Groups: 3, NodesPerGroup: 2, Names: 2})
	browse(t, replicas[1], "small",
		fleet.Node("group-3/node-2").Kill,
		func() { fleet.Node("group-1/node-1").Announce(dataplane.InstanceName("<img src=x>", "\u202e", "app")) },
		func() { replicas[0].Kill(t) },
		func() { replicas[2].Kill(t) },
		func() { replicas[1].Kill(t) })
}

// Five linked hubs have 59 groups each: 2,100 nodes in all.
func TestConsoleOfThreeHundredGroups(t *testing.T) {
	topology := "topology:\n links:"
	for g := 1; g <= 300; g++ {
		topology += fmt.Sprintf("\n - {group: group-%d, neighbors: [group-%d]}", g, g%5+1)
	}
	r := process.StartReplica(t, build(t), topology)
	fleet := startFleet(t, r, dataplane.FleetOptions{Groups: 300, NodesPerGroup: 7})
	for _, node := range fleet.Nodes()[:10] {
		node.Announce(dataplane.FleetName(node.Group(), 1))
	}
	r.MustOperate(t, "status", "--wait", "--timeout", "55s")
	browse(t, r, "large", func() {
		for _, node := range fleet.Nodes() {
			if node.Group() == "group-42" || node.ID() == "group-118/node-7" {
				node.Kill()
			}
		}
	})
}

func TestConsoleAsksForAToken(t *testing.T) {
	key, encode := strings.Repeat("k", 32), base64.RawURLEncoding.EncodeToString
	token := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"ada","aud":"cp","iss":"id","exp":%d}`, time.Now().Unix()+600))
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(token))
	t.Setenv("TOKEN", token+"."+encode(mac.Sum(nil)))
	auth := "auth: {type: jwt, claims: {audience: [cp], issuer: id}, key: {type: decoding, algorithm: HS256, key: {data: " + key + "}}}"
	browse(t, process.StartMember(t, build(t), process.Member{Name: "cp-1", TLS: "{insecure: true}, " + auth}), "token")
}
