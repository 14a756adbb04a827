version: "2"

run:
  build-tags: [chaos, compat, console, deploy, disks, drills, e2e, interop, kube, spire]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable: [gofmt]

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - depguard
    - errorlint
    - forbidigo
    - gosec
    - misspell
    - revive
    - thelper
    - unparam
    - usetesting
    - whitespace
  exclusions:
    presets: [std-error-handling]
    rules:
      # Only the diagnosis and what Apply runs must not see the clock, chance or the environment.
      - linters: [forbidigo]
        path-except: ^(fsm|spt|northbound/diagnose|internal/text/shorten|internal/text/unicode15)/
      - linters: [forbidigo, unparam]
        path: _test\.go$
      # Tests and development tools run programs and write files of their own choice.
      - linters: [gosec]
        path: _test\.go$|^(test|scripts)/
      # These name variables, commands and kinds of credentials, and hold none.
      - linters: [gosec]
        path: ^(cmd/operator/dialect|config/auth)\.go$
        text: G101
      # A change that has begun is finished, also if its caller has gone.
      - linters: [gosec]
        path: ^(cluster/membership|northbound/mutate)\.go$
        text: G118
      # The program is slim-cp-import, beside the executable or in the operator's PATH.
      - linters: [gosec]
        path: ^server/migrate/reader\.go$
        text: G204
      # 0700 is the mode of a directory.
      - linters: [gosec]
        path: ^cluster/internal/datadir/disk\.go$
        text: G302
      # A scenario need not use every part of the rig that it gets.
      - linters: [revive]
        path: _test\.go$
        text: unused-parameter
  settings:
    gosec:
      excludes:
        - G104 # unchecked errors: errcheck reports them
        - G115 # integer conversions: of lengths and counts; sizes from outside are bounded first, and fuzzed
        - G304 # variable paths: the operator names every file
        - G404 # math/rand: for jitter and seeds; keys and nonces come from crypto/rand
        - G703 # paths from input: those of the operator, and of the cgroup as the kernel names it
    # A scenario is a closure that gets t: it is no helper.
    thelper:
      test: {begin: false}
      benchmark: {begin: false}
      tb: {begin: false, name: false}
      fuzz: {begin: false}
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(After|AfterFunc|NewTicker|NewTimer|Now|Since|Sleep|Tick|Until)$
          pkg: ^time$
          msg: the leader stamps the time into the command
        # NewPCG, seeded from the log, is what is left of the package.
        - pattern: ^rand\.(Perm|[A-MOQ-Z]\w*|N|New|NewChaCha8|NewZipf|NormFloat64)$
          pkg: ^math/rand(/v2)?$
          msg: draw from a PCG that is seeded by the command and the log index
        - pattern: ^uuid\.(New\w*|Must)$
          pkg: ^github\.com/google/uuid$
          msg: ids come from the PCG of the command
        - pattern: ^os\..*$
          pkg: ^os$
          msg: replicas differ in their environment and files
    # Imports point downwards: each package names what it may use of ours.
    depguard:
      rules:
        proto:
          list-mode: lax
          files: ["**/proto/**"]
          allow: [github.com/slim-cp/slim-cp/proto]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: proto is the ground floor}]
        ground:
          list-mode: lax
          files: ["**/spt/*.go", "**/metrics/*.go", "**/logging/*.go", "**/spire/*.go", "**/tracing/*.go", "**/internal/filecall/*.go", "**/internal/shorten/*.go", "**/internal/sleep/*.go", "**/internal/unicode15/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "spt, metrics, logging, tracing, spire, internal/files/filecall, internal/text/shorten and internal/text/unicode15 use internal/sleep only"}]
        budget:
          list-mode: lax
          files: ["**/budget/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/metrics, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: budget uses metrics and internal/sleep only}]
        admin:
          list-mode: lax
          files: ["**/admin/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/budget, github.com/slim-cp/slim-cp/internal/sameorigin]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: admin uses budget and internal/network/admin only}]
        segmenttemplate:
          list-mode: lax
          files: ["**/segmenttemplate/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/internal/input, github.com/slim-cp/slim-cp/internal/shorten]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "segmenttemplate uses proto, internal/files/input and internal/text/shorten only"}]
        config:
          list-mode: lax
          files: ["**/config/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/segmenttemplate, github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/internal/input, github.com/slim-cp/slim-cp/internal/namerules, github.com/slim-cp/slim-cp/internal/nearest, github.com/slim-cp/slim-cp/internal/shorten]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "config uses segmenttemplate, proto and small internal packages only"}]
        fleetconfig:
          list-mode: lax
          files: ["**/config/fleetconfig/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/config, github.com/slim-cp/slim-cp/proto]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: internal/config uses config and proto only}]
        auth:
          list-mode: lax
          files: ["**/auth/*.go", "**/auth/login/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/config, github.com/slim-cp/slim-cp/caller, github.com/slim-cp/slim-cp/spire, github.com/slim-cp/slim-cp/logging, github.com/slim-cp/slim-cp/internal/dial, github.com/slim-cp/slim-cp/internal/expiry, github.com/slim-cp/slim-cp/internal/filecall, github.com/slim-cp/slim-cp/internal/input, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "auth uses config, caller, logging, spire, internal/network/dial, internal/auth, internal/files/filecall, internal/files/input and internal/sleep only"}]
        clusterfiles:
          list-mode: lax
          files: ["**/internal/clusterfiles/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/caller, github.com/slim-cp/slim-cp/cluster/durable, github.com/slim-cp/slim-cp/internal/input, github.com/slim-cp/slim-cp/config, github.com/slim-cp/slim-cp/internal/preflight, github.com/slim-cp/slim-cp/internal/gitignore, github.com/slim-cp/slim-cp/internal/fleetdoc]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "cmd/cli/clusterfiles uses caller, config, northbound/fleetdoc, cmd/cli/gitignore, server/preflight, internal/files/durable and internal/files/input only"}]
        caller:
          list-mode: lax
          files: ["**/caller/*.go", "!$test"]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: caller uses nothing of ours}]
        peer:
          list-mode: lax
          files: ["**/cluster/peer/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: cluster/peer uses internal/sleep and proto only}]
        parts:
          list-mode: lax
          files: ["**/cluster/parts/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/budget]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: internal/network/parts uses budget and proto only}]
        raftlog:
          list-mode: lax
          files: ["**/cluster/raftlog/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/cluster/durable]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: cluster/internal/raftlog uses internal/files/durable only}]
        durable:
          list-mode: lax
          files: ["**/cluster/durable/*.go", "!$test"]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: internal/files/durable uses nothing of ours}]
        snapshotfile:
          list-mode: lax
          files: ["**/cluster/snapshotfile/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/cluster/durable, github.com/slim-cp/slim-cp/fsm]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: cluster/snapshotfile uses internal/files/durable and fsm only}]
        fsm:
          list-mode: lax
          files: ["**/fsm/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/spt, github.com/slim-cp/slim-cp/fsm/topology, github.com/slim-cp/slim-cp/internal/namerules, github.com/slim-cp/slim-cp/internal/pin, github.com/slim-cp/slim-cp/internal/shorten, github.com/slim-cp/slim-cp/internal/unicode15]
          deny:
            - {pkg: github.com/slim-cp/slim-cp, desc: "fsm uses proto, spt, fsm/topology, internal/config/namerules, fsm, internal/text/shorten and internal/text/unicode15 only"}
            - {pkg: crypto/rand, desc: Apply must be deterministic}
            - {pkg: net, desc: Apply must not leave the process}
        keyring:
          list-mode: lax
          files: ["**/keyring/*.go", "**/watch/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/auth, github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/fsm, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "keyring and watch use auth, fsm, internal/sleep and proto only"}]
        topology:
          list-mode: lax
          files: ["**/fsm/topology/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/spt]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: fsm/topology uses proto and spt only}]
        cluster:
          list-mode: lax
          files: ["**/cluster/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/fsm, github.com/slim-cp/slim-cp/budget, github.com/slim-cp/slim-cp/logging, github.com/slim-cp/slim-cp/metrics, github.com/slim-cp/slim-cp/cluster/peer, github.com/slim-cp/slim-cp/cluster/parts, github.com/slim-cp/slim-cp/cluster/raftlog, github.com/slim-cp/slim-cp/cluster/durable, github.com/slim-cp/slim-cp/cluster/internal, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "cluster uses fsm, budget, logging, metrics, sleep, proto and its own parts only"}]
        cluster-parts:
          list-mode: lax
          files: ["**/cluster/internal/*/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/fsm, github.com/slim-cp/slim-cp/budget, github.com/slim-cp/slim-cp/logging, github.com/slim-cp/slim-cp/cluster/, github.com/slim-cp/slim-cp/internal/leftovers, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "the parts of cluster use each other, fsm, budget, logging, leftovers, sleep and proto only"}]
        southbound:
          list-mode: lax
          files: ["**/southbound/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/fsm, github.com/slim-cp/slim-cp/cluster, github.com/slim-cp/slim-cp/auth, github.com/slim-cp/slim-cp/keyring, github.com/slim-cp/slim-cp/budget, github.com/slim-cp/slim-cp/metrics, github.com/slim-cp/slim-cp/tracing, github.com/slim-cp/slim-cp/southbound/internal, github.com/slim-cp/slim-cp/southbound/brief, github.com/slim-cp/slim-cp/southbound/listener, github.com/slim-cp/slim-cp/southbound/push, github.com/slim-cp/slim-cp/southbound/retry, github.com/slim-cp/slim-cp/internal/redact, github.com/slim-cp/slim-cp/internal/shorten, github.com/slim-cp/slim-cp/internal/sidecar/heartbeat, github.com/slim-cp/slim-cp/internal/sidecar/note, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "southbound uses its brief, listener, push and retry, cluster, auth, keyring, fsm, budget, metrics, tracing, small internal packages and proto only"}]
        sidecar:
          list-mode: lax
          files: ["**/internal/sidecar/note/*.go", "**/internal/sidecar/ping/*.go", "**/internal/sidecar/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/internal/sidecar/, github.com/slim-cp/slim-cp/internal/dial, github.com/slim-cp/slim-cp/internal/redact, github.com/slim-cp/slim-cp/internal/shorten, github.com/slim-cp/slim-cp/internal/sleep, github.com/slim-cp/slim-cp/budget, github.com/slim-cp/slim-cp/southbound/brief, github.com/slim-cp/slim-cp/southbound/retry]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "sidecar uses its own parts, budget, southbound/brief, internal/sleep, small internal packages and proto only"}]
        dial:
          list-mode: lax
          files: ["**/internal/dial/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/internal/input, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: internal/network/dial uses internal/files/input and internal/sleep only}]
        simfleet:
          list-mode: lax
          files: ["**/internal/dev/simfleet/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/dataplane, github.com/slim-cp/slim-cp/internal/sidecar, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "cmd/cli/dev/simfleet uses dataplane, sidecar, internal/sleep and proto only"}]
        relay:
          list-mode: lax
          files: ["**/southbound/relay/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/fsm, github.com/slim-cp/slim-cp/cluster, github.com/slim-cp/slim-cp/metrics, github.com/slim-cp/slim-cp/budget, github.com/slim-cp/slim-cp/southbound, github.com/slim-cp/slim-cp/internal/sidecar/note, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "southbound/relay uses southbound, cluster, fsm, budget, metrics, southbound/note, internal/sleep and proto only"}]
        push:
          list-mode: lax
          files: ["**/southbound/push/*.go", "**/southbound/brief/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/fsm, github.com/slim-cp/slim-cp/southbound/push]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "southbound/push uses fsm and proto only, and southbound/brief also push"}]
        listener:
          list-mode: lax
          files: ["**/southbound/listener/*.go", "**/southbound/retry/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/internal/filecall, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: internal/network/listener and internal/sleep use internal/files/filecall and internal/sleep only}]
        upper:
          list-mode: lax
          files: ["**/reconciler/*.go", "**/northbound/*.go", "!$test"]
          allow:
            - github.com/slim-cp/slim-cp/proto
            - github.com/slim-cp/slim-cp/fsm
            - github.com/slim-cp/slim-cp/internal/fleetdoc
            - github.com/slim-cp/slim-cp/reconciler/internal
            - github.com/slim-cp/slim-cp/cluster
            - github.com/slim-cp/slim-cp/southbound
            - github.com/slim-cp/slim-cp/budget
            - github.com/slim-cp/slim-cp/metrics
            - github.com/slim-cp/slim-cp/segmenttemplate
            - github.com/slim-cp/slim-cp/caller
            - github.com/slim-cp/slim-cp/logging
            - github.com/slim-cp/slim-cp/keyring
            - github.com/slim-cp/slim-cp/auth
            - github.com/slim-cp/slim-cp/watch
            - github.com/slim-cp/slim-cp/tracing
            - github.com/slim-cp/slim-cp/internal/channelids
            - github.com/slim-cp/slim-cp/internal/diagnose
            - github.com/slim-cp/slim-cp/internal/dialfailure
            - github.com/slim-cp/slim-cp/internal/input
            - github.com/slim-cp/slim-cp/internal/linkkey
            - github.com/slim-cp/slim-cp/internal/nearest
            - github.com/slim-cp/slim-cp/internal/pin
            - github.com/slim-cp/slim-cp/internal/redact
            - github.com/slim-cp/slim-cp/internal/sidecar/note
            - github.com/slim-cp/slim-cp/internal/sleep
            - github.com/slim-cp/slim-cp/internal/shorten
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "reconciler and northbound use southbound, cluster, keyring, auth, watch, tracing, fsm, segmenttemplate, caller, budget, metrics, logging, fsm/channelids, northbound/diagnose, southbound/dialfailure, northbound/fleetdoc, internal/files/input, southbound/linkkey, internal/text/nearest, fsm, southbound/redact, internal/text/shorten and proto only"}]
        diagnose:
          list-mode: lax
          files: ["**/internal/diagnose/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/fsm, github.com/slim-cp/slim-cp/auth, github.com/slim-cp/slim-cp/keyring, github.com/slim-cp/slim-cp/southbound/push, github.com/slim-cp/slim-cp/internal]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "northbound/diagnose reads a view, and asks nobody"}]
        console:
          list-mode: lax
          files: ["**/console/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/northbound, github.com/slim-cp/slim-cp/watch, github.com/slim-cp/slim-cp/fsm, github.com/slim-cp/slim-cp/internal/diagnose, github.com/slim-cp/slim-cp/internal/nearest, github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/internal/troubleshooting]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: "console uses northbound, watch, fsm, northbound/diagnose, internal/text/nearest, northbound/troubleshooting and proto only"}]
        server:
          list-mode: lax
          files: ["**/server/*.go", "**/server/*/*.go", "**/server/internal/*/*.go", "!$test"]
          deny:
            - {pkg: github.com/slim-cp/slim-cp/cmd, desc: commands use the server}
            - {pkg: github.com/slim-cp/slim-cp/dataplane, desc: simulated nodes are for tests}
            - {pkg: github.com/slim-cp/slim-cp/test, desc: test rigs use the server}
        manual:
          list-mode: lax
          files: ["**/cmd/manual/*.go"]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: cmd/cli/manual uses nothing of ours}]
        sqlite:
          list-mode: lax
          files: ["$all", "!**/cmd/slim-cp-import/*.go", "!**/test/e2e/import_test.go"]
          deny: [{pkg: modernc.org, desc: only slim-cp-import links SQLite}]
        dataplane:
          list-mode: lax
          files: ["**/dataplane/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: dataplane uses proto and internal/sleep only}]
        test:
          list-mode: lax
          files: ["**/test/e2e/*.go", "**/test/interop/*.go", "**/test/observer/*.go", "**/test/process/*.go", "**/test/upgrade/*.go"]
          # Package ping serves as an application of a real node, which fills its queues faster than Python can.
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/test, github.com/slim-cp/slim-cp/dataplane, github.com/slim-cp/slim-cp/internal/sidecar/ping]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: these tests see slim-cp from outside}]
