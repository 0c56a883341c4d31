#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Builds meshsync in build/toolchains with another toolchain, and runs a sample of the tests.
#   gcc    current gcc and dependencies from conda-forge, with glibc 2.28 and Linux 4.18's headers
#   clang  the same with current clang
#   musl   Debian's musl-gcc
# usage: tests/portability/toolchain.sh gcc|clang|musl
set -eu
unset MAKEFLAGS MFLAGS
tree=$PWD
work=$tree/build/toolchains/$1
prefix=$work/prefix
debian=/usr/lib/x86_64-linux-gnu
programs="unit/base/test_encode unit/wire/test_vectors unit/secure/test_crypto unit/table/test_cells
    unit/api/test_vectors conform/test_store conform/test_store_maps"
scripts="test_http test_released_stores"

need() {
    if [ "$(uname -m)" != x86_64 ] || ! command -v "$1" >/dev/null; then
        echo "this test needs x86-64 and $1"
        exit 77
    fi
}
# usage: describe PKG_CONFIG_NAME LIBRARY HEADER...
describe() {
    printf 'Name: %s\nDescription:\nVersion: %s\nCflags: -I%s\nLibs: -L%s -l%s %s\n' "$1" \
        "$(PKG_CONFIG_LIBDIR=$debian/pkgconfig pkg-config --modversion "$1")" "$prefix/include" \
        "$prefix/lib" "$2" "${more_libs:-}" >"$prefix/lib/pkgconfig/$1.pc"
    shift 2
    for header in "$@"; do
        cp -rL /usr/include/"$header"* "$prefix/include"
    done
}
# Takes Debian's static library.
borrow() {
    cp "$debian/lib$2.a" "$prefix/lib"
    describe "$@"
}

prepare_conda() {
    micromamba create -qy -p "$prefix" --override-channels -c conda-forge gcc_impl_linux-64 "$@" \
        sysroot_linux-64=2.28 libuv 'lmdb<1' msgpack-c libsodium zstd jansson pcre2 \
        libmicrohttpd libsqlite zlib cmocka
    # Only static linking needs these, and conda omits some of their .pc files.
    sed -i '/^Requires.private/d' "$prefix"/lib/pkgconfig/*.pc
    borrow inih inih ini.h
}

# The libraries that use threads or sockets are rebuilt. The others need only some of glibc's names.
prepare_musl() {
    mkdir -p "$prefix/lib/pkgconfig" "$prefix/include"
    SYSROOT_SOURCES=1 sh mk/sysroot.sh x86_64 "$prefix/src" linux-libc-dev
    cd "$prefix/src"
    cp -r root/usr/include/linux root/usr/include/asm-generic root/usr/include/*-gnu/asm ../include
    apt-get -c apt/config -qq source libuv1 lmdb cmocka libmicrohttpd
    $cc -w -fPIC -fno-builtin -c -xc - -o ../lib/glibc.o <<'END'
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#define PLAIN(name) void *__##name##_chk(long a, long b, long n) { return name(a, b, n); }
PLAIN(memcpy) PLAIN(memmove) PLAIN(memset) PLAIN(strncpy)
void __explicit_bzero_chk(void *to, size_t n) { explicit_bzero(to, n); }
int fcntl64(int fd, int command, long argument) { return fcntl(fd, command, argument); }
int __vsnprintf_chk(char *to, size_t n, int flag, size_t size, char *format, va_list list)
{ return vsnprintf(to, n, format, list); }
int __snprintf_chk(char *to, size_t n, int flag, size_t size, char *format, ...)
{ va_list list; va_start(list, format); return vsnprintf(to, n, format, list); }
int __fprintf_chk(FILE *to, int flag, char *format, ...)
{ va_list list; va_start(list, format); return vfprintf(to, format, list); }
END
    ar rc ../lib/libglibc.a ../lib/glibc.o
    more_libs=-lglibc
    borrow libsodium sodium sodium
    borrow libzstd zstd zstd
    borrow msgpack msgpackc msgpack
    borrow jansson jansson jansson
    borrow libpcre2-8 pcre2-8 pcre2.h
    borrow inih inih ini.h
    borrow zlib z zlib.h zconf.h
    [ ! -e $debian/libsqlite3.a ] || borrow sqlite3 sqlite3 sqlite3
    $cc -w -shared -fPIC lmdb-*/libraries/liblmdb/mdb.c lmdb-*/libraries/liblmdb/midl.c \
        -o ../lib/liblmdb.so
    describe lmdb lmdb lmdb.h
    for source in libuv1-*/ cmocka-*/; do
        CC=$cc cmake -S "$source" -B "$source/out" -DCMAKE_INSTALL_PREFIX="$prefix" \
            -DCMAKE_INSTALL_LIBDIR=lib -DBUILD_TESTING=OFF -DWITH_EXAMPLES=OFF
        make -C "$source/out" install
    done
    cd libmicrohttpd-*/
    ./configure CC="$cc" CFLAGS=-O0 --prefix="$prefix" --disable-static --disable-https \
        --disable-curl --disable-doc --disable-examples
    make install
    cd "$tree"
}

case $1 in
gcc)
    need micromamba
    prepare=prepare_conda
    # Without optimization, these two warnings are false.
    flags="-Wno-maybe-uninitialized -Wno-error=stack-usage="
    cc=$prefix/bin/x86_64-conda-linux-gnu-gcc
    ;;
clang)
    need micromamba
    prepare="prepare_conda clang"
    flags=""
    cc=$prefix/bin/clang
    ;;
musl)
    need musl-gcc
    prepare=prepare_musl
    # musl's ioctl() takes an int. An unsigned char, as on Arm, is tested along the way.
    flags="-w -funsigned-char"
    cc="musl-gcc -isystem $prefix/include"
    # These depend most on the C library.
    programs="$programs unit/api/test_process_fork unit/api/test_thread_ownership"
    scripts="$scripts test_cli test_import_formats test_times test_sql"
    ;;
*)
    echo "toolchain: unknown name '$1'; expected gcc, clang or musl" >&2
    exit 2
    ;;
esac
# The folder is renewed after a week, so that "current" stays true, and if this script is newer.
if [ -z "$(find "$work/prepared" -mtime -7 -newer "$0" 2>/dev/null)" ]; then
    rm -rf "$work"
    $prepare
    touch "$work/prepared"
fi

$cc --version | sed 1q
out=${work#"$tree"/}/out
# shellcheck disable=SC2046,SC2086
PKG_CONFIG_LIBDIR=$prefix/lib/pkgconfig make -k -j"${JOBS:-2}" O="$out" CC="$cc" WERROR=1 \
    CFLAGS="-O0 $flags" LDFLAGS="-Wl,-rpath,$prefix/lib" LD_TESTS= meshnode drivers \
    $(printf "$out/tests/%s " $programs)
export MESHNODE="$work/out/meshnode"
failed=""
for name in $programs; do
    "$out/tests/$name" || failed="$failed $name"
done
for name in $scripts; do
    python3 "tests/e2e/$name.py" || failed="$failed $name"
done
python3 tests/portability/test_systems.py old_container || failed="$failed old_container"
echo "failed:${failed:- nothing}"
[ -z "$failed" ]
