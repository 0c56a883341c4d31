/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the keys and files of each collection. The totals that the store maintains cannot replace
 * this scan: its entries include concurrent values, and its contents omit small and equal files. */
#include <meshsync/validator.h>

#include "http/counts.h"

#include "base/internal_collections.h"
#include "files/listing.h"

struct counts {
    uint64_t entries, files, file_bytes;
};

static meshsync_status counts_scan(struct reading *reading, const char *collection, int32_t deep,
                                   struct counts *counts)
{
    const meshsync_scan_options options = {.size = sizeof options, .deep = deep};
    meshsync_content_description about = {.size = sizeof about};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_scan_open(reading->snapshot, collection, &options, &scan, &reading->error);
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_use_rules(reading->snapshot, MESHSYNC_RULES_UNMERGED,
                                               &reading->error)
                 : status;
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, &reading->error)) == MESHSYNC_OK) {
        counts->entries++;
        if (entry.value.type == MESHSYNC_VALUE_CONTENT && listing_is_file(&entry) &&
            meshsync_content_describe(&entry.value, &about, NULL) == MESHSYNC_OK) {
            counts->files++;
            counts->file_bytes += about.bytes;
        }
        meshsync_snapshot_release(reading->snapshot);
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status counts_print(struct reading *reading, const meshsync_collection_info *info)
{
    struct counts top = {0}, nested = {0};
    const struct counts *files = info->type == MESHSYNC_MAP ? &nested : &top;
    meshsync_status status = counts_scan(reading, info->name, 0, &top);
    if (status == MESHSYNC_OK && files == &nested) {
        status = counts_scan(reading, info->name, 1, &nested);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                              : status; /* It is newer than the snapshot. */
    }
    json_t *line =
        json_pack("{s:s,s:b,s:o,s:o,s:o}", "name", info->name, "internal",
                  msy_collection_is_reserved(info->name), "keys", json_of_u64(top.entries), "files",
                  json_of_u64(files->files), "file_bytes", json_of_u64(files->file_bytes));
    return json_line(reading->ctx, line) ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static int counts_list(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    struct reading reading;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = MESHSYNC_OK;
    int code = reading_open(&reading, ctx, argv[0]);
    for (uint32_t i = 0; code == CLI_EXIT_DONE && status == MESHSYNC_OK && io_alive(&ctx->io);
         i++) {
        status = meshsync_collection_at(reading.space, i, &info, &reading.error);
        status = status == MESHSYNC_OK ? counts_print(&reading, &info) : status;
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        code = reading_fail(&reading, status);
    }
    reading_close(&reading);
    return code;
}

const struct cli_command http_counts_command = {.name = "counts",
                                                .arguments = "SPACE",
                                                .flags = CLI_PRINTS,
                                                .args_min = 1,
                                                .args_max = 1,
                                                .handler = counts_list};
