# The Debian package. scripts/release.sh sets the variables.
name: slim-cp
version: ${VERSION}
arch: ${ARCH}
section: net
priority: optional
maintainer: The slim-cp authors
homepage: https://github.com/slim-cp/slim-cp
license: Apache-2.0
description: |-
  highly available control plane for SLIM
  slim-cp links groups of SLIM nodes and gives them their routes.
  Its replicas agree on every change through Raft.
depends:
  - systemd | systemd-sysusers
  - procps # /bin/kill, for "systemctl reload"
recommends:
  - ca-certificates
contents:
  - {src: "${ROOT}/usr", dst: /usr, type: tree, expand: true}
  - {src: deploy/systemd/slim-cp.yaml, dst: /etc/slim-cp/slim-cp.yaml, type: config|noreplace, file_info: {mode: 0644}}
scripts:
  postinstall: deploy/deb/postinst
  preremove: deploy/deb/prerm
  postremove: deploy/deb/postrm
