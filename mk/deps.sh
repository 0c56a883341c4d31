#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs the Debian packages that a purpose needs and that are missing; asks the network nothing
# when all of them are there.
# The toolchains are not among them: CONTRIBUTING.md has their versions.
# usage: mk/deps.sh PURPOSE, which is one of the cases below
# 'mk/deps.sh libraries PURPOSE' only prints the libraries, for a build for another platform.
set -u
purpose=${2:-${1:-build}}

build="gcc libc6-dev make pkg-config libuv1-dev liblmdb-dev libmsgpack-dev libsodium-dev
    libzstd-dev libjansson-dev libinih-dev libminiupnpc-dev libnatpmp-dev libmicrohttpd-dev
    libpcre2-dev libsqlite3-dev zlib1g-dev"
drivers="libcurl4-openssl-dev libpq-dev librdkafka-dev libnats-dev libmosquitto-dev libavro-dev
    libexpat1-dev libssl-dev ca-certificates"
servers="postgresql-15 kcat nats-server mosquitto mosquitto-clients openssl pgbouncer"
bench="$build $drivers wrk libsqlcipher0 strace valgrind"
sites="git iproute2 rsync openssh-client openssh-server syncthing"
# The README begins with 'make demo', and its other commands need no further package.
demo="$build $drivers iso-codes"
check="$demo openssl git g++ binutils clang libcmocka-dev jq strace
    libfaketime ccache clang-format p7zip-full"
sysroot="make pkg-config gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user"
manylinux="$sysroot gcc libc6-dev dpkg-dev automake jq patchelf tcl"
campaign="$check $servers $sysroot clang-tidy cppcheck libclang-rt-14-dev valgrind gcovr
    bindfs fuse3 e2fsprogs xfsprogs btrfs-progs tzdata prometheus debhelper systemd
    iproute2 iptables tinyproxy-bin runsc
    git-lfs zsh fish curl gpg rsync chromium nginx procps libsqlite3-0 libsqlcipher0"
packaging="$campaign musl-tools lintian mmdebstrap qemu-system-x86 buildah etcd-server iproute2
    $manylinux qemu-system-arm cpio"
case $purpose in
meshnode) packages=$build ;;
build) packages="$build $drivers" ;;
bench) packages=$bench ;;
peers) packages="$bench $servers" ;;
sites) packages=$sites ;;
demo) packages=$demo ;;
check) packages=$check ;;
campaign) packages=$campaign ;;
packaging) packages=$packaging ;;
sysroot) packages=$sysroot ;;
manylinux) packages=$manylinux ;;
*)
    echo "deps: unknown purpose '$purpose'" >&2
    exit 2
    ;;
esac
if [ "${1:-}" = libraries ]; then
    # shellcheck disable=SC2086
    printf '%s\n' $packages | grep -x '.*lib.*-dev'
    exit
fi

if ! command -v dpkg-query >/dev/null 2>&1; then
    echo "deps: this is not a Debian system, so nothing is installed, but these are needed:" >&2
    sh "${0%/*}/packages.sh" $packages >&2
    exit 0
fi

# shellcheck disable=SC2086
missing() {
    for package in $packages; do
        if [ "$(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null)" = installed ]; then
            continue
        fi
        # Another package may provide it: a multi-arch name, or pkgconf for pkg-config.
        if dpkg-query -W -f='${db:Status-Status} ${Provides}\n' 2>/dev/null |
            grep '^installed' | grep -qE "[ ,]$package( |,|\$)"; then
            continue
        fi
        echo "$package"
    done
}

wanted=$(missing | tr '\n' ' ')
[ -n "${wanted% }" ] || exit 0

root=""
if [ "$(id -u)" -ne 0 ]; then
    if ! command -v sudo >/dev/null 2>&1; then
        echo "deps: missing: $wanted" >&2
        echo "deps: only root can install them, and there is no sudo here. As root:" >&2
        echo "      apt-get install $wanted" >&2
        exit 1
    fi
    root=sudo
fi
echo "deps: installing $wanted"

log=$(mktemp "${TMPDIR:-/tmp}/meshsync-deps.XXXXXX") || exit 1
trap 'rm -f "$log"' EXIT
apt() {
    $root env DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=600 \
        -o Acquire::Retries=3 "$@" >>"$log" 2>&1 </dev/null
}
install_wanted() {
    # Two builds at once wait for each other instead of failing on the package lists' lock.
    if command -v flock >/dev/null 2>&1; then
        exec 9<"$0" && flock -w 900 9
    fi
    # shellcheck disable=SC2086
    apt install --no-install-recommends $wanted && return 0
    apt update && apt install --no-install-recommends $wanted
}
if ! install_wanted; then
    tail -n 20 "$log" >&2
    echo "deps: could not install: $wanted" >&2
    echo "deps: see the lines above; it takes root or sudo and Debian's packages" >&2
    exit 1
fi
# Debian starts the servers that it has just installed. The tests start their own, on loopback.
for package in $wanted; do
    case $package in
    prometheus | etcd-server | nginx-light | mosquitto) service=${package%-*} ;;
    openssh-server) service=ssh ;;
    nats-server | pgbouncer) service=$package ;;
    postgresql-15)
        # The service also runs the clusters of other versions, which are not ours to stop.
        $root sed -i 's/^auto$/manual/' /etc/postgresql/15/main/start.conf >>"$log" 2>&1
        $root pg_ctlcluster 15 main stop >>"$log" 2>&1
        continue
        ;;
    *) continue ;;
    esac
    $root systemctl disable --now "$service" >>"$log" 2>&1
    $root invoke-rc.d "$service" stop >>"$log" 2>&1 || true
done
