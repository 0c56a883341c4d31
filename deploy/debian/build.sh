#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Packs the result of 'make' into Debian packages. It compiles nothing, and leaves the
# build as it is. DEBFULLNAME and DEBEMAIL name the packager, and DEB_REVISION numbers rebuilds.
# DRIVERS, if it is set, names the only drivers to pack.
# usage: deploy/debian/build.sh BUILD OUT
set -eu
umask 022
root=$(realpath "$(dirname "$0")/../..")
build=$(realpath "${1:?usage: build.sh BUILD OUT}")
out=${2:?usage: build.sh BUILD OUT}
if ! command -v dh >/dev/null; then
    echo "deb: debhelper is missing; run 'sudo apt-get install debhelper'" >&2
    exit 1
fi
version=$(sed -n 's/.*VERSION_STRING "\(.*\)"/\1/p' "$root/include/meshsync/export.h")
packager="${DEBFULLNAME:-Local build} <${DEBEMAIL:-nobody@unknown.invalid}>"
: "${SOURCE_DATE_EPOCH:=$(git --git-dir="$root/.git" log -1 --format=%ct 2>/dev/null ||
    stat -c %Y "$root/CHANGELOG.md")}"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out" "$work/source"
debian=$work/source/debian
cp -R "$root/deploy/debian" "$debian"
{
    echo "Source: meshsync"
    echo "Maintainer: $packager"
    cat "$debian/control.in"
} >"$debian/control"

# Adds a program that meshnode starts, with its manual page. One that needs a client library gets a
# package of its own, which also serves a meshnode from the Python package.
# usage: program NAME SUMMARY USE [DEPENDENCIES [ARCHITECTURE]]
program() {
    case " ${DRIVERS-$1} " in
    *" $1 "*) ;;
    *) return 0 ;;
    esac
    package=meshnode${4:+-$1}
    echo "usr/bin/meshnode-$1" >>"$debian/$package.install"
    echo "debian/meshnode-$1.1" >>"$debian/$package.manpages"
    [ -z "${4:-}" ] || cat >>"$debian/control" <<END

Package: $package
Architecture: ${5:-linux-any}
Depends: $4, \${misc:Depends}
Recommends: ca-certificates, meshnode
Description: meshnode $2
 With meshsync, each node reads and writes its own copy of the data, even
 offline. The copies converge without a central server.
 .
 This package lets $3.
END
}
# usage: driver NAME PURPOSE [DEPENDENCIES [ARCHITECTURE [SETTING]]]
driver() {
    setting=${5:-driver = $1}
    sed -e "s/@NAME@/$1/" -e "s/@PURPOSE@/$2/" -e "s/@SETTING@/$setting/" \
        "$debian/driver.1.in" >"$debian/meshnode-$1.1"
    program "$1" "connector driver for $2" "a connector of meshnode use
 \"$setting\"" "${3:-}" "${4:-}"
}
# shellcheck disable=SC2016
linked='${shlibs:Depends}'
driver exec programs
driver schedule schedules
driver webhook webhooks "$linked"
driver postgres PostgreSQL "$linked"
driver kafka 'Apache Kafka' "$linked"
driver nats 'NATS JetStream' "$linked"
driver mqtt MQTT "$linked"
driver pulsar 'Apache Pulsar' python3 all
driver decode 'Avro and Debezium' "$linked" linux-any 'key_field, envelope or registry_url'
program s3 'client for S3 object storage' 'meshnode use s3:// URLs' "$linked"

cat >"$debian/changelog" <<END
meshsync ($version-${DEB_REVISION:-1}) unstable; urgency=medium

  * Package meshsync $version.

 -- $packager  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END
unset MAKEFLAGS MFLAGS MAKELEVEL
export MESHSYNC_ROOT="$root" MESHSYNC_BUILD="$build" DEB_RULES_REQUIRES_ROOT=no DH_QUIET=1
(cd "$work/source" && make -s -f debian/rules binary >/dev/null)
for package in "$work"/*.deb; do
    mv "$package" "$out"
    echo "$out/${package##*/}"
done
