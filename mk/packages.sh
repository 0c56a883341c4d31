#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prints the command that installs Debian packages. Without apt-get, also prints the commands for
# Fedora and Alpine.
# usage: mk/packages.sh DEBIAN_PACKAGE...
echo "    On Debian and Ubuntu: sudo apt-get install $*"
if command -v apt-get >/dev/null 2>&1; then
    exit 0
fi
fedora=""
alpine=""
others=""
add() {
    fedora="$fedora $1"
    alpine="$alpine $2"
}
for package in "$@"; do
    case $package in
    gcc | make | git | cmake | clang | python3 | ccache | iso-codes) add "$package" "$package" ;;
    libc6-dev) add glibc-devel "musl-dev linux-headers" ;;
    pkg-config) add pkgconf-pkg-config pkgconf ;;
    libuv1-dev) add libuv-devel libuv-dev ;;
    libmsgpack-dev) add msgpack-devel msgpack-c-dev ;;
    libzstd-dev) add libzstd-devel zstd-dev ;;
    libcurl4-openssl-dev) add libcurl-devel curl-dev ;;
    libexpat1-dev) add expat-devel expat-dev ;;
    libssl-dev) add openssl-devel openssl-dev ;;
    libsodium-dev | libmicrohttpd-dev | libnatpmp-dev | libpq-dev | librdkafka-dev)
        add "${package}el" "$package" ;;
    liblmdb-dev | libjansson-dev | libpcre2-dev | libinih-dev | libminiupnpc-dev | libmosquitto-dev)
        add "${package#lib}el" "${package#lib}" ;;
    libsqlite3-dev) add sqlite-devel sqlite-dev ;;
    zlib1g-dev) add zlib-devel zlib-dev ;;
    libcmocka-dev) add libcmocka-devel cmocka-dev ;;
    *) others="$others $package" ;;
    esac
done
if [ -n "$fedora" ]; then
    echo "    On Fedora: sudo dnf install$fedora"
    echo "    On Alpine: apk add$alpine"
    [ -z "$others" ] || echo "    Both also need their equivalents of:$others"
fi
