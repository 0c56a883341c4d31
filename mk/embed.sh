#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prints the C source of the table in programs/meshnode/ui/assets.h.
# usage: mk/embed.sh FILE...
set -eu
echo '#include "ui/assets.h"'
echo 'const struct ui_asset ui_assets[] = {'
for file; do
    path=/ui/${file##*/}
    case $file in
    */index.html) type=text/html path=/ ;;
    *.css) type=text/css ;;
    *.js) type=text/javascript ;;
    *.svg) type=image/svg+xml ;;
    *)
        echo "embed: the type of $file is unknown; add it to $0" >&2
        exit 1
        ;;
    esac
    echo "{\"$path\", \"$type; charset=utf-8\", (const unsigned char[]){"
    od -An -v -tx1 "$file" | sed 's/ \(..\)/0x\1,/g'
    echo "}, $(wc -c <"$file")},"
done
echo '{NULL, NULL, NULL, 0}};'
