/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the readers of a marker file, which must accept only their own folder's line. */
#include <stdio.h>
#include <stdlib.h>

#include "folder/serial.h"
#include "folder/step.h"
#include "node_fixture.h"
#include "share/marker.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char path[2 * PLACE_PATH_BYTES];
    char own[MSY_FOLDER_MARKER_BYTES];
    struct marker marker;
    const struct place *place = place_get();
    meshsync_node *node = msy_handle_object(place->node, MSY_HANDLE_NODE);
    struct msy_folder *folder = msy_folder_new(&node->alloc, NULL, NULL);
    place_path(MSY_FOLDER_META, path);
    FILE *file = fopen(path, "wb");
    if (folder == NULL || file == NULL || fwrite(data, 1, size, file) != size ||
        fclose(file) != 0) {
        abort();
    }
    memcpy(folder->directory, place->folder, sizeof place->folder);
    msy_folder_marker(folder, own);
    const bool is_own = size >= strlen(own) && memcmp(data, own, strlen(own)) == 0;
    const bool has_owner = marker_read(place->folder, folder->space_id, &marker);
    if (msy_folder_attach(folder) != is_own ||
        (has_owner ? marker.owner_at + 2 * sizeof marker.owner > size : is_own)) {
        abort();
    }
    const uint64_t serial = msy_serial_read(folder);
    if (msy_serial_put(folder, serial + 1, false) != 0 || msy_serial_read(folder) != serial + 1) {
        abort();
    }
    msy_folder_free(folder);
    return 0;
}
