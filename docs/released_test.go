package docs_test

import (
	"os"
	"strings"
	"testing"
)

// releasedLinks are the places that the alerts, messages and shipped files of released versions name.
// Those versions keep running, and their users open today's manual.
var releasedLinks = []string{
	"api.md",
	"applications.md#maximum-message-size",
	"backup.md",
	"backup.md#upload-snapshots-to-s3-storage",
	"change.md#port-443",
	"config.md",
	"config.md#a-template-of-segments",
	"config.md#in-git",
	"config.md#settings-of-links",
	"deploy.md",
	"deploy.md#a-template-of-segments",
	"internals/cluster.md#elections",
	"kubernetes-values.md",
	"kubernetes.md",
	"migrate.md",
	"monitor.md",
	"monitor.md#traces",
	"operate.md#admin-listener",
	"replace.md",
	"replace.md#move-a-replica-to-another-address",
	"rotate.md#replace-a-lost-generated-directory",
	"security.md",
	"security.md#audit",
	"security.md#authentication",
	"security.md#behind-a-load-balancer",
	"security.md#limits",
	"security.md#roles",
	"security.md#secrets",
	"security.md#spire",
	"sidecar.md",
	"sidecar.md#new-replicas",
	"sites.md#change-a-secret",
	"tenants.md",
	"tenants.md#rules",
	"tenants.md#the-guard",
	"tracing.md",
	"troubleshooting.md#a-ca-is-wrong",
	"troubleshooting.md#a-certificate-expires",
	"troubleshooting.md#a-hub-is-down",
	"troubleshooting.md#a-hub-is-held-down",
	"troubleshooting.md#a-limit-is-reached",
	"troubleshooting.md#a-link-fails",
	"troubleshooting.md#a-link-is-not-guarded",
	"troubleshooting.md#a-node-is-refused",
	"troubleshooting.md#a-replica-is-down",
	"troubleshooting.md#a-replica-is-not-ready",
	"troubleshooting.md#a-replica-lags",
	"troubleshooting.md#a-service-is-lost",
	"troubleshooting.md#a-sidecar-cannot-write",
	"troubleshooting.md#a-site-is-down-or-cut-off",
	"troubleshooting.md#a-site-reaches-only-one-replica",
	"troubleshooting.md#a-tenant-is-refused",
	"troubleshooting.md#backups-fail",
	"troubleshooting.md#changes-are-slow",
	"troubleshooting.md#connections-run-out",
	"troubleshooting.md#messages-do-not-arrive",
	"troubleshooting.md#messages-stall",
	"troubleshooting.md#one-machine-is-a-single-point-of-failure",
	"troubleshooting.md#reasons",
	"troubleshooting.md#replicas-have-different-states",
	"troubleshooting.md#restart-a-group-of-static-peers",
	"troubleshooting.md#routes-are-overdue",
	"troubleshooting.md#the-failure-tolerance-is-zero",
	"troubleshooting.md#the-leader-changes-often",
	"troubleshooting.md#the-log-has-gaps",
	"troubleshooting.md#the-quorum-is-lost",
	"troubleshooting.md#there-is-no-leader",
	"troubleshooting.md#two-groups-are-not-linked",
	"troubleshooting.md#two-processes-have-one-id",
	"variations.md",
	"variations.md#proxies-that-terminate-tls",
}

func TestLinksOfReleasedVersionsLeadSomewhere(t *testing.T) {
	for _, link := range releasedLinks {
		page, anchor, _ := strings.Cut(link, "#")
		text, err := os.ReadFile(page)
		if err != nil || anchor != "" && !anchors(string(text))[anchor] {
			t.Errorf("there is no docs/%s", link)
		}
	}
}
