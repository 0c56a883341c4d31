/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the embedded files of the dashboard. */
#include "ui/assets.h"

#include <string.h>

const struct ui_asset *ui_asset_find(const char *path)
{
    for (const struct ui_asset *asset = ui_assets; asset->path != NULL; asset++) {
        if (strcmp(asset->path, path) == 0) {
            return asset;
        }
    }
    return NULL;
}
