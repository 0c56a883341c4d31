#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prepares FOLDER/root with glibc 2.28 and Debian's libraries, and the compiler FOLDER/cc for it.
# Most of the libraries run on that glibc as they are, which auditwheel verifies. The others are
# replaced with conda-forge's, or rebuilt from Debian's sources.
# usage: mk/manylinux.sh aarch64|x86_64 FOLDER PACKAGE...
set -eu
machine=$1
triplet=$machine-linux-gnu
if ! command -v micromamba >/dev/null; then
    echo "manylinux: glibc 2.28 comes from conda-forge; install micromamba to download it" >&2
    exit 77
fi
SYSROOT_SOURCES=1 SYSROOT_OMIT='libc6.*|linux-libc-dev|libcrypt.*|libgcc-s1|libnsl.*|rpcsvc.*' \
    sh "$(dirname "$0")/sysroot.sh" "$@"
cd "$2"
folder=$PWD
root=$folder/root
libdir=/usr/lib/$triplet
case $folder in
*[!A-Za-z0-9/._+-]*)
    echo "manylinux: libtool cannot build in '$folder'; set SYSROOTS to a plainer path" >&2
    exit 1
    ;;
esac

rm -rf conda sources
platform=linux-${machine#x86_}
# With -q, micromamba would fail without a message.
if ! CONDA_OVERRIDE_GLIBC=2.28 micromamba create -y -p "$folder/conda" --platform "$platform" \
    --override-channels -c conda-forge "sysroot_$platform=2.28" libuv libsodium zstd libexpat \
    >conda.log 2>&1; then
    tail -n 20 conda.log >&2
    echo "manylinux: cannot install conda-forge's packages; see $folder/conda.log" >&2
    exit 1
fi
# libexpat has only the shared library, which is compatible with Debian's older headers.
cp "$root/usr/include/expat"* conda/include
ln -s libexpat.so.1 conda/lib/libexpat.so
for package in libuv libsodium zstd libexpat; do
    name=${package#lib}
    rm -r "$root$libdir/lib$name".* "$root/usr/include/$name"*
    cp -P "conda/lib/lib$name".so* "$root$libdir"
    cp -R "conda/include/$name"* "$root/usr/include"
    unpacked=$(jq -r .extracted_package_dir "conda/conda-meta/$package"-[0-9]*.json)
    install -D -m 644 "$(find "$unpacked/info/licenses" -name LICENSE -o -name COPYING)" \
        "$root/usr/share/licenses/lib$name"
done
# auditwheel expects every system to have libexpat.so.1, but small images lack it. With another
# soname, the library is bundled.
patchelf --set-soname libexpat-wheel.so.1 "$(realpath "$root$libdir/libexpat.so")"
ln -s libexpat.so.1 "$root$libdir/libexpat-wheel.so.1"

glibc=$folder/conda/$machine-conda-linux-gnu/sysroot
# Debian's compilers would prefer their own C library to that of --sysroot.
cat >cc <<END
#!/bin/sh
exec $triplet-gcc --sysroot=$glibc -nostdinc -B$glibc/usr/lib64 -L$glibc/usr/lib64 -L$root$libdir \\
    -idirafter $("$triplet-gcc" -print-file-name=include) -idirafter $glibc/usr/include \\
    -idirafter $root/usr/include -idirafter $root/usr/include/$triplet -B$root$libdir \\
    -Wl,-rpath-link,$glibc/lib64:$root$libdir "\$@"
END
chmod +x cc

unset MAKEFLAGS MFLAGS
CC="$(command -v ccache || :) $folder/cc"
MAKEFLAGS=-j${JOBS:-$(nproc)}
export CC MAKEFLAGS CFLAGS='-O2 -fstack-protector-strong' CPPFLAGS=-D_FORTIFY_SOURCE=2 \
    LDFLAGS='-s -Wl,-z,relro,-z,now' PKG_CONFIG_LIBDIR="$root$libdir/pkgconfig" \
    PKG_CONFIG_PATH='' CCACHE_COMPILERCHECK='%compiler% --version; cat %compiler%'

configure() {
    ./configure --build="$(cc -dumpmachine)" --host="$triplet" --prefix=/usr --sysconfdir=/etc \
        --disable-static --disable-dependency-tracking --disable-maintainer-mode "$@"
}
# conda-forge's SQLite may link ICU, which is large and changes how text compares.
build_sqlite3() {
    configure --disable-tcl --disable-readline BUILD_CC=cc \
        CPPFLAGS="$CPPFLAGS -DSQLITE_ENABLE_COLUMN_METADATA -DSQLITE_MAX_VARIABLE_NUMBER=250000 \
        -DSQLITE_LIKE_DOESNT_MATCH_BLOBS -DSQLITE_SOUNDEX -DSQLITE_USE_URI" &&
        make libsqlite3.la CROSS_BUILDING=yes
}
# meshnode reads its TLS keys from files, so it needs no support for hardware tokens.
build_gnutls28() {
    automake gl/Makefile || return # Debian's patches add source files there.
    configure --with-included-unistring --without-p11-kit --without-idn --without-tpm \
        --without-tpm2 --without-zlib --without-brotli --without-zstd --disable-cxx --disable-doc \
        --disable-guile --disable-libdane --disable-nls --disable-tests --disable-tools \
        --disable-gcc-warnings && make -C gl && make -C lib
}
build_libmicrohttpd() {
    configure --enable-https --disable-curl --disable-doc --disable-examples &&
        make -C src/microhttpd libmicrohttpd.la
}
# meshnode-s3 needs only HTTP/1.1, and shares GnuTLS with the HTTP server.
build_curl() {
    configure --with-gnutls --with-ca-bundle=/etc/ssl/certs/ca-certificates.crt --without-ca-path \
        --without-brotli --without-libgsasl --without-libidn2 --without-libpsl --without-librtmp \
        --without-nghttp2 --without-zlib --without-zstd --disable-dict --disable-file \
        --disable-ftp --disable-gopher --disable-imap --disable-ldap --disable-manual \
        --disable-mqtt --disable-ntlm --disable-pop3 --disable-rtsp --disable-smb --disable-smtp \
        --disable-telnet --disable-tftp --enable-ipv6 --with-random=/dev/urandom && make -C lib
}

# usage: rebuild SOURCE_PACKAGE LIBRARY
rebuild() {
    echo "manylinux: building $2 for $machine"
    mkdir -p "$folder/sources/$1"
    cd "$folder/sources/$1"
    if ! (apt-get -c "$folder/apt/config" -qq source "$1" && cd ./*/ && "build_$1") >log 2>&1; then
        tail -n 20 log >&2
        echo "manylinux: cannot build $1; see $PWD/log" >&2
        exit 1
    fi
    installed=$(realpath "$root$libdir/$2.so")
    cp "$(find . -type f -name "${installed##*/}" -print -quit)" "$installed"
}
rebuild sqlite3 libsqlite3
rebuild gnutls28 libgnutls
rebuild libmicrohttpd libmicrohttpd
rebuild curl libcurl
rm -r "$folder/sources"
