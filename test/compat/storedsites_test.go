//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// siteState is what schema 6 adds to the state.
type siteState struct {
	Facts       []string // They name evictions and held nodes.
	Settings    []string
	Invitations []invitation
}

type invitation struct {
	ID, Group, State string
	Replace          bool
	Expires          int64 `json:"expires_unix_nanos"`
}

// lasts reports whether something that ends at a time will outlive the test.
func lasts(end time.Time) bool { return time.Until(end) > time.Hour }

func listSites(t *testing.T, r *process.Replica) (state siteState) {
	t.Helper()
	var printed struct {
		Evictions []struct {
			Group       string
			Node        string `json:"node_id"`
			UntilSecret bool   `json:"until_secret"`
			Time        int64  `json:"time_unix_nanos"`
		}
		Nodes  []struct{ ID string }
		Config map[string]any
	}
	ask(t, r, &state, "invitation", "list")
	ask(t, r, &printed, "eviction", "list")
	ask(t, r, &printed, "node", "list")
	ask(t, r, &printed, "topology", "show")
	for _, e := range printed.Evictions {
		state.Facts = append(state.Facts, fmt.Sprintf("eviction %s node=%s until_secret=%t time=%d", e.Group, e.Node, e.UntilSecret, e.Time))
	}
	for _, node := range printed.Nodes {
		var shown struct{ Held bool }
		if ask(t, r, &shown, "node", "show", node.ID); shown.Held {
			state.Facts = append(state.Facts, "held "+node.ID)
		}
	}
	for _, key := range []string{"enforced_connection", "group_connections", "graces", "registration_auth"} {
		state.Settings = append(state.Settings, settings(key, printed.Config[key])...)
	}
	slices.Sort(state.Settings)
	return state
}

// settings returns "PATH=VALUE" for each leaf of a document.
func settings(path string, document any) (leaves []string) {
	switch value := document.(type) {
	case nil:
	case map[string]any:
		for key, item := range value {
			leaves = append(leaves, settings(path+"."+key, item)...)
		}
	case []any:
		for i, item := range value {
			leaves = append(leaves, settings(fmt.Sprintf("%s[%d]", path, i), item)...)
		}
	default:
		leaves = []string{fmt.Sprintf("%s=%v", path, value)}
	}
	return leaves
}

// wantSites lets a later version add settings. An invitation need not outlast its end or a
// restore, but it must not be open after either.
func wantSites(t *testing.T, r *process.Replica, text string, restored bool) {
	t.Helper()
	var stored siteState
	must.Succeed(t, json.Unmarshal([]byte(text), &stored))
	asked := time.Now()
	got := listSites(t, r)
	wantListed(t, strings.Join(stored.Facts, "\n"), got.Facts)
	for _, setting := range stored.Settings {
		if !slices.Contains(got.Settings, setting) {
			t.Errorf("the setting %s is lost", setting)
		}
	}
	for _, was := range stored.Invitations {
		if !restored && lasts(time.Unix(0, was.Expires)) && !slices.Contains(got.Invitations, was) {
			t.Errorf("the invitation %+v is lost or changed", was)
		}
	}
	for _, is := range got.Invitations {
		if is.State == "OPEN" && (restored || is.Expires < asked.UnixNano() || !slices.Contains(stored.Invitations, is)) {
			t.Errorf("the invitation %+v must not be open", is)
		}
	}
}

// savedFacts lists what schema 7 adds to the state. No command shows all of that, so it reads a snapshot
// that the replica saves now.
func savedFacts(t *testing.T, r *process.Replica) (lines []string) {
	t.Helper()
	path, store := filepath.Join(t.TempDir(), snapshotFile), fsm.New()
	r.MustOperate(t, "snapshot", "save", path)
	must.Succeed(t, store.Restore(strings.NewReader(read(t, "", path))))
	view := store.View()
	// The evictions of these have ended, and nothing but their counts is left of them.
	groups := append(view.SecretGroups(), "allowed-early", "allowed-late", "removed-early")
	for eviction := range view.Evictions() {
		groups = append(groups, eviction.Group)
	}
	for _, group := range groups {
		lines = append(lines, fmt.Sprintf("evictions %s %d", group, view.EvictionCount(group)))
	}
	for node := range view.Nodes() {
		if len(node.Lost.Services) > 0 {
			lines = append(lines, fmt.Sprintf("lost %s %v time=%d", node.ID, node.Lost.Services, node.Lost.At.UnixNano()))
		}
		if detail, _ := node.ExternalDetail(); detail.MTLS {
			lines = append(lines, fmt.Sprintf("mtls %s %s", node.ID, detail.ExternalEndpoint))
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

type groupSecret struct{ group, value string }

// chosenSecrets are those that sites have chosen when they joined, by archive.
var chosenSecrets = map[string][]groupSecret{
	"6-a81c7be.tar.gz": {
		{"used-early", "BS46PMLSGBDD355B2KBZPT7I7PZ4PXVQ4W6L37VKKIJQUQSRYU3W"},
		{"used-late", "UNXEKMCG42IJHDW3LU7J4LES7UWDV3RQWHBZGVG2A65OIF4U5P4I"},
	},
	"7-8990f62.tar.gz": {
		{"used-early", "SQWA6QUVTWVH3GD432IM3YAJEYCUD4QCRHTPDCN753TUCEWXT5PW"},
		{"hub-early", "5CTZEVMIRZD3D3NGLR5KXLSWVDFKK3C53PJ2ZRPQJGS7WDQDWN3Z"},
		{"used-late", "6BQWYAMHUFAFXTDYTQOE7XABXVC37II5E54AMYUQNVJIZ7CXH6BU"},
		{"hub-late", "JJOYOF4T3LFKPQBLU52ZIE5DP7V5HMDW5ET6DW7XQCTZMFVNMIXS"},
	},
	"8-ffd74942.tar.gz": {
		{"used-early", "MLMVAWDS7CHAREMJJJ2YQVD7RM6VJLJHRYAAA7QRM6UDZF2TAFPC"},
		{"hub-early", "SNYTYFJGIBMEGUXCXXMAQCOCYEGKPSBICKIACHYVXQELYV3X2FG5"},
		{"used-late", "CWVMHPCFLDL62FMTYQN2DCZ3SCWZKDHXY3SFFRYT4CAA2JCYEDGT"},
		{"hub-late", "OYTQD3PFVQO3UEWV45RPWJYDPQN56UMZPGUGASYOMIS2M7V437QB"},
	},
	"9-e29d0587.tar.gz": {
		{"used-early", "YZGXIZJ4OJZUTHX7I7QNSHOJJUQUK6IMS7OFCFB2F52VGYE5QYM3"},
		{"hub-early", "5CLZQPSHUDMPXTZTJZ4QRK2YJBSJIKJOMGLHWO5KQHOEZ7QN4ORD"},
		{"used-late", "6E6TGQ35GRYWJVWL6P2EBY736PEVNNFNK7UTTZIFE7WRS632ZUUM"},
		{"hub-late", "XCXGYUFTHKH2IRXZ72KDZZFSQJDXACR6CWRFFZOQADMD77XONOTR"},
	},
	"10-31e0a01a.tar.gz": {
		{"used-early", "P62WOSPHXFTR4NWVU6AO45OJU62TYX56T43N24RHSTQ4R44442IP"},
		{"hub-early", "DMD6B4FTRR542RXHFCV4L3GXLKQFN5O3XU57J3OQLGLJZFX3P5U6"},
		{"used-late", "HN3M2ZLAHHPL5DIZQR5JPREIXYYWY66FCULAOKCUOAXV7ZNC6GFN"},
		{"hub-late", "6TPWRQLP3RIHHVWM4IGFYVFRDPRPQV36NBJ42KAMMGCOXDSTR5JI"},
	},
	"11-2dbb4940.tar.gz": {
		{"used-early", "R7EAQUMKCS3JIAOCVOJVYJKNAVFJRPC6VEFEBEFRJTSGRZYFPFH3"},
		{"hub-early", "4RAMMFMN35IKSQQJ6YIXO3LBEVBRWQ5G2HGARWJQFJ4UUIO4YMZG"},
		{"used-late", "5ZRDEE4W5WZDOB3IXMPHW2LQ5HCB4E54GK7QTJXMHIQCFOCQ4523"},
		{"hub-late", "RMQYAAV2HVOSY4H3GWN3NP6BLG6MXQHN2RYUUEBBQ6AWE4R7DFSE"},
	},
	"12-6e9498c2.tar.gz": {
		{"used-early", "BKO4C3ACXEXGHZDWLHZGANE36Q7TAWAQEDBGBDRTHMPHURPASVC2"},
		{"hub-early", "4ZZJ3LMJET6OKZD5JNPW6GGUFYE3UHMSSSRC3OF5RH3IBRJKONLV"},
		{"used-late", "6SUZF7BC3IFK5WDIO44F3FSUXPNGKOJZWRBFAJXABKG4R5H6BKZP"},
		{"hub-late", "HT35MNMWOANWNCDX2HXDD57EINVPQWNEUY3TXCQTJKHLNLY7O642"},
	},
}

// secretsIn returns the secrets of an archive that are valid today. No command lists them.
func secretsIn(archive string) (secrets []groupSecret) {
	for _, group := range secretGroups {
		secrets = append(secrets, groupSecret{group, secretOf(group)})
	}
	if chosenSecrets[archive] == nil {
		return secrets
	}
	secrets = append(secrets, chosenSecrets[archive]...)
	secrets = append(secrets, []groupSecret{
		// A file has set these two, so the old one never ends.
		{"rome", secretOf("rome")}, {"rome", secretOf("old-rome")},
		{"rotated-early", secretOf("rotated-early")}, {"rotated-late", secretOf("rotated-late")},
	}...)
	// "group add --keep-old" keeps a secret for a year at most.
	if lasts(time.Date(2027, time.December, 29, 3, 0, 0, 0, time.UTC)) {
		secrets = append(secrets, groupSecret{"rotated-early", secretOf("last-year-early")}, groupSecret{"rotated-late", secretOf("last-year-late")})
	}
	return secrets
}
