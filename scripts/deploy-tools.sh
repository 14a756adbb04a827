#!/usr/bin/env bash
# deploy-tools.sh SET...
#
# Installs the programs of these sets that are missing, and prints a PATH that has them.
#
#   release      helm, nfpm, syft
#   test         helm, kubectl, kube-apiserver and its controllers, etcd, haproxy, nginx, systemd-analyze, ip
#   kube         a whole Kubernetes: also a kubelet, kube-proxy, CoreDNS, containerd and its plugins
#   containers   a Docker engine, docker-compose, mmdebstrap
#   backup       rclone, SeaweedFS, openssl
#   drills       ip, ss, haproxy
#   etcd         etcd
#
# A program on the PATH is used as it is. The others come from conda-forge (by micromamba) or
# from their Go module, into ~/.cache/slim-cp; or from Debian, which needs root.
set -euo pipefail

cache=${XDG_CACHE_HOME:-$HOME/.cache}/slim-cp
nfpm_version=v2.49.1
PATH=$PATH:/usr/sbin:/sbin

fail() { echo "deploy-tools.sh: $*" >&2; exit 1; }
have() { command -v "$1" >/dev/null || [[ $1 == /* && -e $1 ]]; }

# conda PROGRAM:PACKAGE=VERSION... asks for all that are missing at once, which is faster.
conda() {
  local each dir missing=()
  for each; do have "${each%:*}" || missing+=("${each#*:}"); done
  [ ${#missing[@]} -gt 0 ] || return 0
  dir=$cache/conda/$(IFS=_; echo "${missing[*]}" | tr '=' -)
  PATH=$PATH:$dir/bin
  [ ! -e "$dir/.installed" ] || return 0
  have micromamba || fail "install micromamba, or these programs: ${*%:*}"
  rm -rf "$dir"
  micromamba create -q -y -p "$dir" -c conda-forge --no-deps "${missing[@]}"
  touch "$dir/.installed"
}

# debian PROGRAM-OR-FILE:PACKAGE...
debian() {
  local each missing=()
  for each; do have "${each%:*}" || missing+=("${each#*:}"); done
  [ ${#missing[@]} -gt 0 ] || return 0
  { have apt-get && [ "$EUID" = 0 ]; } || fail "install these packages: ${missing[*]}"
  local install=(env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -qqy --no-install-recommends "${missing[@]}")
  "${install[@]}" || { apt-get update -qq && "${install[@]}"; }
}

helm=helm:kubernetes-helm=4.2.0
etcd=etcd:etcd=3.4.16
for set; do
  case $set in
  release)
    conda $helm syft:syft=1.44.0
    PATH=$PATH:$cache/nfpm/$nfpm_version
    have nfpm || GOBIN=$cache/nfpm/$nfpm_version go install "github.com/goreleaser/nfpm/v2/cmd/nfpm@$nfpm_version"
    ;;
  test)
    debian haproxy:haproxy nginx:nginx /usr/lib/nginx/modules/ngx_stream_module.so:libnginx-mod-stream systemd-analyze:systemd ip:iproute2 &
    conda $helm kube-apiserver:kubernetes-server=1.34.3 $etcd
    conda kubectl:kubernetes-client=1.34.3
    wait $!
    ;;
  kube)
    debian containerd:containerd runc:runc /usr/lib/cni/bridge:containernetworking-plugins iptables:iptables conntrack:conntrack ip:iproute2 curl:curl &
    conda $helm kube-apiserver:kubernetes-server=1.34.3 $etcd
    conda kubectl:kubernetes-client=1.34.3
    conda kubelet:kubernetes-node=1.34.3 coredns:coredns=1.8.4
    wait $!
    ;;
  containers) debian dockerd:docker.io docker-compose:docker-compose mmdebstrap:mmdebstrap ;;
  backup)
    debian openssl:openssl
    conda rclone:rclone=1.73.3 weed:seaweedfs=4.18
    ;;
  drills) debian ip:iproute2 haproxy:haproxy ;;
  etcd) conda $etcd ;;
  *) fail "unknown set $set: accepted: release, test, kube, containers, backup, drills, etcd" ;;
  esac
done >&2
echo "$PATH"
