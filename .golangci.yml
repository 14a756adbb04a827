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
        path-except: ^(fsm|spt|northbound/diagnose|internal/config/namerules|internal/text/(shell|shorten|unicode15))/
      - linters: [forbidigo, unparam]
        path: _test\.go$
      # Tests and development tools run programs and write files of their own choice.
      - linters: [gosec]
        path: _test\.go$|^(test|scripts)/
      # These name variables, commands and kinds of credentials, and hold none.
      - linters: [gosec]
        path: ^(cmd/cli/client/program|internal/config/auth)\.go$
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
        - G703 # paths from input: those of the operator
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
    # TestImportsPointDownwards in docs has the order of the folders.
    depguard:
      rules:
        fsm:
          list-mode: lax
          files: ["**/fsm/**", "!$test"]
          allow:
            - github.com/slim-cp/slim-cp/fsm
            - github.com/slim-cp/slim-cp/internal/config/namerules
            - github.com/slim-cp/slim-cp/internal/text/shell
            - github.com/slim-cp/slim-cp/internal/text/shorten
            - github.com/slim-cp/slim-cp/internal/text/unicode15
            - github.com/slim-cp/slim-cp/proto
            - github.com/slim-cp/slim-cp/spt
          deny:
            - {pkg: github.com/slim-cp/slim-cp, desc: Apply runs only packages that are checked for determinism}
            - {pkg: crypto/rand, desc: Apply must be deterministic}
            - {pkg: net, desc: Apply must not leave the process}
        sqlite:
          list-mode: lax
          files: ["$all", "!**/cmd/slim-cp-import/*.go", "!**/test/e2e/import_test.go"]
          deny: [{pkg: modernc.org, desc: only slim-cp-import links SQLite}]
        simulator:
          list-mode: lax
          files: ["**/internal/simulator/*.go", "!$test"]
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/internal/sleep]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: simulated nodes share no logic with the control plane}]
        outside:
          list-mode: lax
          files: ["**/test/e2e/*.go", "**/test/interop/*.go", "**/test/rig/observer/*.go", "**/test/rig/process/*.go", "**/test/upgrade/*.go"]
          # Package ping serves as an application of a real node, which fills its queues faster than Python can.
          allow: [github.com/slim-cp/slim-cp/proto, github.com/slim-cp/slim-cp/test, github.com/slim-cp/slim-cp/internal/simulator, github.com/slim-cp/slim-cp/sidecar/ping]
          deny: [{pkg: github.com/slim-cp/slim-cp, desc: these tests see slim-cp from outside}]
