#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prints the root of a Go that has iterators. Debian 12's is too old, so without another, this
# unpacks the one from Debian's backports into FOLDER. The system's package sources do not change.
# usage: mk/go.sh FOLDER
set -eu
minor=$(go env GOVERSION 2>/dev/null | sed -n 's/^go1\.\([0-9]*\).*/\1/p')
[ "${minor:-0}" -lt 23 ] || exec go env GOROOT

release=1.23
mkdir -p "$1"
cd "$1"
exec 9>lock
flock 9
apt() {
    apt-get -q -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- \
        -o Dir::State::Lists="$PWD/lists" -o Dir::Cache="$PWD" -o Acquire::Retries=3 "$@" >&2
}
if [ ! -e complete ]; then
    mkdir -p lists/partial
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Codename: bookworm' |
        head -n 1)
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
        "$mirror bookworm-backports main" >sources.list
    if ! { apt update && apt download "golang-$release-go" "golang-$release-src"; }; then
        echo "cannot get Go from Debian's backports; put Go 1.23 or later on the PATH" >&2
        exit 1
    fi
    for package in ./*.deb; do
        dpkg-deb -x "$package" .
        rm "$package"
    done
    touch complete
fi
echo "$PWD/usr/lib/go-$release"
