#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Writes to standard output what the makefiles need to know of this machine: the kind of compiler
# and the flags of the libraries. Fails, naming all that is missing, when there is too little to
# build the library, or one of the libraries that are named is not there.
# usage: mk/probe.sh COMPILER PKG_CONFIG [jansson] [libpcre2-8] [inih] [cmocka] [libmicrohttpd]
#                    [sqlite3] [zlib]
set -u
cc=$1
pkg_config=$2
shift 2
missing=""
packages=""

exists() {
    $pkg_config --exists "$1" 2>/dev/null
}
has_header() {
    echo "#include <$1>" | $cc -E -x c - >/dev/null 2>&1
}
lacks() {
    missing="$missing $1"
    packages="$packages $2"
}

if ! command -v "${cc%% *}" >/dev/null 2>&1; then
    lacks "${cc%% *}" "gcc libc6-dev"
elif ! has_header stdio.h || ! has_header linux/futex.h; then
    lacks "the C library's or the kernel's headers" libc6-dev
fi
if ! command -v "${pkg_config%% *}" >/dev/null 2>&1; then
    lacks "${pkg_config%% *}, and perhaps what it would find:" pkg-config
fi

# msgpack-c calls itself "msgpack" up to version 5 and "msgpack-c" since.
msgpack=""
for name in msgpack-c msgpack; do
    if [ -z "$msgpack" ] && exists "$name"; then
        msgpack=$name
    fi
done
[ -n "$msgpack" ] || lacks msgpack-c libmsgpack-dev
# LMDB comes without a .pc file, and conda adds none. It is then used from beside libuv.
lmdb=lmdb
lmdb_libs=""
if ! exists lmdb && exists libuv &&
    [ -e "$($pkg_config --variable=includedir libuv)/lmdb.h" ]; then
    lmdb=""
    lmdb_libs=" -llmdb"
fi
for name in libuv $lmdb libsodium libzstd "$@"; do
    case $name in
    libuv) package=libuv1-dev ;;
    lmdb) package=liblmdb-dev ;;
    jansson) package=libjansson-dev ;;
    libpcre2-8) package=libpcre2-dev ;;
    inih) package=libinih-dev ;;
    sqlite3) package=libsqlite3-dev ;;
    zlib) package=zlib1g-dev ;;
    cmocka) package=libcmocka-dev ;;
    *) package=$name-dev ;;
    esac
    exists "$name" || lacks "$name" "$package"
done
if [ -n "$missing" ]; then
    echo "meshsync: missing:$missing" >&2
    # shellcheck disable=SC2086
    /bin/sh "${0%/*}/packages.sh" $packages >&2
    case " $missing " in
    *" jansson "* | *" libpcre2-8 "*)
        echo "    The core library needs neither Jansson nor PCRE2: 'make install-lib'." >&2 ;;
    *" libmicrohttpd "*) echo "    HTTP=0 builds meshnode without its HTTP server." >&2 ;;
    esac
    exit 1
fi

# Debian's static libuv has a name and a .pc file of its own; a static link finds it only there.
uv_private=libuv
if exists libuv-static; then
    uv_private=libuv-static
fi

# Headers of dependencies are not held to our warnings.
cflags_of() {
    # shellcheck disable=SC2046
    echo $($pkg_config --cflags "$@" 2>/dev/null | sed 's/\(^\| \)-I */\1-isystem /g')
}
libs_of() {
    # shellcheck disable=SC2046
    echo $($pkg_config --libs "$@" 2>/dev/null)
}

if $cc --version 2>/dev/null | grep -qi clang; then
    kind=clang
else
    kind=gcc
fi

# The libraries that ask routers for ports are not linked but loaded when a node wants them
# (lib/network/net/port_mapping_protocols.c). The probe needs only their headers and sonames.
soname_of() {
    path=$($cc -print-file-name="$1.so" 2>/dev/null)
    [ -e "$path" ] && objdump -p "$path" 2>/dev/null | sed -n 's/^ *SONAME  *//p'
}
gateways=""
natpmp=$(soname_of libnatpmp)
if [ -n "$natpmp" ] && has_header natpmp.h; then
    gateways="$gateways -DMSY_NATPMP_SONAME=$natpmp"
fi
upnp=$(soname_of libminiupnpc)
if [ -n "$upnp" ] && $pkg_config --exists 'miniupnpc >= 2.1' 2>/dev/null; then
    gateways="$gateways $($pkg_config --cflags miniupnpc) -DMSY_UPNP_SONAME=$upnp"
fi

# ccache fails every compilation if it cannot write to its cache.
ccache=$(command -v ccache)
if [ -n "$ccache" ] && scratch=$(mktemp -d); then
    echo "int probe_$$;" >"$scratch/probe.c"
    "$ccache" $cc -c "$scratch/probe.c" -o "$scratch/probe.o" 2>/dev/null || ccache=
    rm -rf "$scratch"
fi
# Linking some 200 test programs takes half the time with gold.
fast_linker=-fuse-ld=gold
$cc $fast_linker -Wl,--version >/dev/null 2>&1 || fast_linker=

# On x86, gcc clears small structs with "rep stos", which is slower for them than memset().
tuning=-mstringop-strategy=libcall
$cc $tuning -Werror -E -x c /dev/null >/dev/null 2>&1 || tuning=

core="libuv $lmdb $msgpack libsodium libzstd"
# shellcheck disable=SC2086
cat <<END
CONFIG_KEY := $(echo "$cc $pkg_config" | tr ' ' '_')
CC_KIND := $kind
CC_MACHINE := $($cc -dumpmachine)
CC_TUNING := $tuning
CCACHE ?= \$(wildcard $ccache)
LD_TESTS := $fast_linker
MSGPACK_PC := $msgpack
LMDB_PC := $lmdb
UV_PRIVATE_PC := $uv_private
DEP_CFLAGS := $(cflags_of $core)$gateways
DEP_LIBS := $(libs_of $core)$lmdb_libs -ldl
END
for name in jansson libpcre2-8 inih cmocka libmicrohttpd sqlite3 zlib; do
    upper=$(echo "$name" | tr '[:lower:]-' '[:upper:]_')
    if exists "$name"; then
        echo "FOUND += $name"
        echo "${upper}_CFLAGS := $(cflags_of "$name")"
        echo "${upper}_LIBS := $(libs_of "$name")"
    fi
done
# A conda environment may hide the C library's iconv.h behind that of GNU libiconv.
# shellcheck disable=SC2046,SC2086
if echo '#include <iconv.h>' | $cc $(cflags_of $core) -E -x c - 2>/dev/null |
    grep -q libiconv_open; then
    echo "ICONV_LIBS := -liconv"
fi
# cmocka 2 deprecates macros whose replacements version 1 lacks.
if exists 'cmocka >= 2'; then
    echo "CMOCKA_CFLAGS += -Wno-deprecated-declarations"
fi
# mk/drivers.mk decides which goals can do without a driver's client libraries.
echo "SODIUM_LIBS := $(libs_of libsodium)"
for name in libcurl libpq rdkafka libnats libmosquitto avro-c expat libcrypto nettle; do
    if exists "$name"; then
        echo "FOUND += $name"
        echo "CLIENT_CFLAGS_$name := $(cflags_of "$name")"
        echo "CLIENT_LIBS_$name := $(libs_of "$name")"
    fi
done
