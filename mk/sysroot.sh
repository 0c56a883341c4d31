#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Unpacks Debian 12 packages of any architecture into FOLDER/root, with a database for
# 'dpkg-query --root'. apt uses this machine's mirrors but keeps its state in FOLDER/apt, so this
# needs no privileges and changes nothing else.
# usage: mk/sysroot.sh aarch64|x86_64 FOLDER PACKAGE...
# SYSROOT_OMIT is a regular expression for the names of dependencies to leave out.
# SYSROOT_SOURCES=1 lets 'apt-get -c FOLDER/apt/config source' work afterwards.
set -eu
umask 022
case $1 in
aarch64) architecture=arm64 ;;
x86_64) architecture=amd64 ;;
*)
    echo "sysroot: unknown architecture '$1'; expected aarch64 or x86_64" >&2
    exit 2
    ;;
esac
mkdir -p "$2/apt/lists/partial"
cd "$2"
shift 2

# shellcheck disable=SC2016
apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE) $(COMPONENT)' |
    grep -E 'debian.* bookworm(-updates|-security)? main$' | sort -uk2 | while read -r mirror; do
    echo "deb [target=Packages] $mirror"
    [ -z "${SYSROOT_SOURCES:-}" ] || echo "deb-src [target=Sources] $mirror"
done >apt/sources.list
if [ ! -s apt/sources.list ]; then
    echo "sysroot: apt has no mirror of Debian 12; build on Debian 12 or in a container of it" >&2
    exit 1
fi
: >apt/status
# The machine's hooks would act on its own package cache.
cat >apt/config <<END
#clear APT::Update;
#clear APT::Architectures;
APT { Architecture "$architecture"; Architectures { "$architecture"; }; };
APT { Install-Recommends "false"; Sandbox::User "$(id -un)"; Update::Error-Mode "any"; };
Acquire::Retries "3";
Dir { State "$PWD/apt"; State::status "$PWD/apt/status"; Cache "$PWD/apt"; };
Dir::Etc { SourceList "$PWD/apt/sources.list"; SourceParts "/dev/null"; };
END
rm -rf root apt/archives
mkdir -p root/var/lib/dpkg/info apt/archives/partial
apt-get -c apt/config -qq update
apt-get -c apt/config -qq install --download-only "$@"

for archive in apt/archives/*.deb; do
    name=$(basename "$archive" | cut -d_ -f1)
    # Only the C++ headers of msgpack need Boost and its dependencies, which are half of the bytes.
    if echo "$name" | grep -qxE "libboost.*|lib(stdc..|gcc)-.*-dev|lib.*san.|${SYSROOT_OMIT:-}"
    then
        continue
    fi
    dpkg-deb --vextract "$archive" root >apt/files
    sed 's|^\./$|./.|; s|^\.||; s|/$||' apt/files >"root/var/lib/dpkg/info/$name.list"
    printf '%s\nStatus: install ok installed\n\n' "$(dpkg-deb --field "$archive")" \
        >>root/var/lib/dpkg/status
done
rm -r apt/archives
# An absolute link would lead to this machine's own files.
find root -type l -lname '/*' | while read -r link; do
    ln -sfnr "root$(readlink "$link")" "$link"
done
