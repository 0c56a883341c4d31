#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Packs BUILD/linked/meshnode, drivers and this machine's copies of their libraries into the OCI
# archive OUT/meshnode.tar. It downloads nothing. OUT/context remains for builders such as Docker.
# usage: deploy/image/build.sh BUILD OUT [DRIVER...]
# For aarch64 on another machine, mk/deploy.mk sets SYSROOT (the libraries), and EMULATOR.
set -eu
umask 022
source=$(realpath "$(dirname "$0")/../..")
build=${1:?usage: build.sh BUILD OUT}
out=${2:?usage: build.sh BUILD OUT}
shift 2
version=$(sed -n 's/.*VERSION_STRING "\(.*\)"/\1/p' "$source/include/meshsync/export.h")
root=$out/context/root
sysroot=${SYSROOT:-}
strip=--strip-program=${STRIP:-strip}

# Prints the libraries that the given files load.
linked() {
    for file; do
        if [ -z "$sysroot" ]; then
            ldd "$file"
        else
            loader=/lib/ld-linux-aarch64.so.1
            "$EMULATOR" -0 $loader "$sysroot$loader" --inhibit-cache --list "$file"
        fi
    done | sed -n 's|^[^/]*\(/[^ ]*\) .*(0x.*|\1|p' | sort -u
}

# Prints the libraries that ldd cannot see: those for port mappings, and glibc's own plugins. Before
# version 2.34, glibc needs two of them for host names.
loaded_later() {
    for name in $(grep -o 'SONAME=[^ ]*' "$build/config.mk" | cut -d= -f2) \
        libgcc_s.so.1 libnss_dns.so.2 libnss_files.so.2; do
        if [ -n "$sysroot" ]; then
            (cd "$sysroot" && find lib usr/lib -name "$name" -printf '/%p\n')
            continue
        fi
        path=$(${CC:-cc} -print-file-name="$name")
        [ ! -e "$path" ] || echo "$(realpath "${path%/*}")/$name"
    done
}

# Adds the licence of a library, and the package record that vulnerability scanners read.
# usage: describe FILE [SYSROOT]
describe() {
    system=$(realpath "${2:-/}")
    real=/$(realpath --relative-to="$system" "$system/$1")
    package=$(dpkg-query --admindir "$system/var/lib/dpkg" -S "$real" "${real#/usr}" 2>/dev/null |
        sed -n '/^diversion/!s/: .*//p' | sort -u)
    if [ -z "$package" ]; then
        echo "image: $1 is not from a Debian package; add its licence before you distribute it" >&2
        return
    fi
    name=${package%%:*}
    dpkg-query --admindir "$system/var/lib/dpkg" -s "$package" >"$root/var/lib/dpkg/status.d/$name"
    install -D -m 644 "$system/usr/share/doc/$name/copyright" "$root/usr/share/doc/$name/copyright"
}

# Adds the public certificate authorities, without those that only this machine trusts.
add_authorities() {
    set -- /usr/share/ca-certificates/mozilla/*.crt
    if [ ! -e "$1" ]; then
        echo "image: the package ca-certificates is missing, so TLS drivers need a CA file" >&2
        return
    fi
    mkdir -p "$root/etc/ssl/certs" "$root/usr/lib/ssl"
    awk 1 "$@" >"$root/etc/ssl/certs/ca-certificates.crt"
    ln -s ../../../etc/ssl/certs/ca-certificates.crt "$root/usr/lib/ssl/cert.pem"
    describe "$1"
}

rm -rf "$out/context" "$out/meshnode.tar"
mkdir -p "$root/etc" "$root/var/lib/dpkg/status.d" "$out/context/volume/data"
cp "$source/deploy/image/Containerfile" "$out/context"
install -D -s "$strip" "$build/linked/meshnode" "$root/usr/bin/meshnode"
for driver; do
    if [ "$driver" = pulsar ]; then
        echo "image: the pulsar driver needs Python; see docs/guides/deploying.md" >&2
        exit 1
    fi
    install -s "$strip" "$build/meshnode-$driver" "$root/usr/bin"
done
install -D -m 644 "$source/LICENSE" "$root/usr/share/doc/meshnode/LICENSE"
[ ! -d /usr/share/common-licenses ] || cp -R /usr/share/common-licenses "$root/usr/share"
later=$(loaded_later)
# shellcheck disable=SC2086
for library in $later $(linked "$root"/usr/bin/* $later); do
    install -D "$sysroot$library" "$root$library"
    describe "$library" "$sysroot"
done
# iconv() loads its converters from a folder beside the C library.
libc=$(linked "$root/usr/bin/meshnode" | grep '/libc\.so')
converters=/usr${libc#/usr}
converters=${converters%/*}/gconv
mkdir -p "$root${converters%/*}"
cp -R "$sysroot$converters" "$root$converters"
[ -z "$(find "$root" -name 'libssl.so*')" ] || add_authorities
if [ -e "$root/usr/bin/meshnode-schedule" ] && [ -d /usr/share/zoneinfo ]; then
    mkdir "$root/usr/share/zoneinfo"
    cp -R /usr/share/zoneinfo/[[:upper:]]* "$root/usr/share/zoneinfo"
    describe /usr/share/zoneinfo/Etc/UTC
fi
cp -L /etc/os-release "$root/etc"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
# Without this, a name in /etc/hosts would resolve only to its first address.
echo 'multi on' >"$root/etc/host.conf"
printf '%s\n' root:x:0:0::/:/sbin/nologin meshnode:x:65532:65532::/data:/sbin/nologin \
    >"$root/etc/passwd"
printf '%s\n' root:x:0: meshnode:x:65532: >"$root/etc/group"

if ! command -v buildah >/dev/null; then
    echo "image: buildah is missing; install it, or run 'docker build -t meshnode:$version" \
        ${sysroot:+--platform linux/arm64} \
        "--build-arg VERSION=$version -f $out/context/Containerfile $out/context'" >&2
    exit 1
fi
: "${SOURCE_DATE_EPOCH:=$(git --git-dir="$source/.git" log -1 --format=%ct 2>/dev/null ||
    stat -c %Y "$source/CHANGELOG.md")}"
storage=$(mktemp -d)
builder() {
    buildah --storage-driver vfs --root "$storage/root" --runroot "$storage/run" "$@" >/dev/null
}
# Without root, only buildah can remove the files that belong to the image's user.
trap 'builder rmi --all --force; rm -rf "$storage"' EXIT
builder bud --quiet --pull-never --isolation chroot --timestamp "$SOURCE_DATE_EPOCH" \
    ${sysroot:+--platform linux/arm64} --build-arg "VERSION=$version" --tag meshnode "$out/context"
builder push --quiet localhost/meshnode "oci-archive:$out/meshnode.tar:localhost/meshnode:$version"
echo "$out/meshnode.tar"
