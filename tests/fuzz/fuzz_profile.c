/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes profiles, using the input both as a packed profile and as the values of a column. Each
 * profile must have consistent statistics, and must survive packing, merging and comparing. */
#include <stdlib.h>

#include <meshsync/profile.h>

#include "base/buf.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void check_bins(const meshsync_profile_bin *bins, size_t count, size_t side, uint64_t left)
{
    must(count <= MESHSYNC_PROFILE_BINS_MAX);
    for (size_t i = 0; i < count; i++) {
        must(msy_utf8_valid(msy_key_name(bins[i].label)) && bins[i].counts[side] <= left);
        left -= bins[i].counts[side];
    }
    must(count == 0 || left == 0);
}

static int32_t check_drift(void *same, const meshsync_drift *column)
{
    must(!(column->distance < 0 || column->distance > 1));
    must(column->reason[0] != '\0' && msy_utf8_valid(msy_key_name(column->reason)));
    must(same == NULL || !(column->drifted != 0 || column->distance > 0));
    check_bins(column->bins, column->bins_count, 0, column->counts[0]);
    check_bins(column->bins, column->bins_count, 1, column->counts[1]);
    return 0;
}

static void check(const meshsync_profile *profile)
{
    const char *name = NULL;
    meshsync_profile *copy = NULL;
    size_t len = 0;
    for (size_t i = 0; (name = meshsync_profile_name_at(profile, i)) != NULL; i++) {
        meshsync_profile_stats stats = {.size = sizeof stats};
        meshsync_quantile found;
        must(meshsync_profile_column(profile, name, &stats, NULL) == MESHSYNC_OK);
        must(stats.distinct <= stats.count && stats.nulls <= meshsync_profile_rows(profile));
        check_bins(stats.bins, stats.bins_count, 0, stats.count);
        if (meshsync_profile_quantile(profile, name, 0.7, &found, NULL) == MESHSYNC_OK) {
            must(stats.min <= found.low && found.low <= found.value && found.value <= found.high &&
                 found.high <= stats.max);
        }
    }
    must(meshsync_profile_pack(profile, NULL, &len, NULL) == MESHSYNC_E_LIMIT);
    uint8_t *bytes = malloc(len);
    must(meshsync_profile_pack(profile, bytes, &len, NULL) == MESHSYNC_OK);
    must(meshsync_profile_unpack(msy_bytes(bytes, len), &copy, NULL) == MESHSYNC_OK);
    must(meshsync_profile_drift(profile, copy, 0, check_drift, copy, NULL) == MESHSYNC_OK);
    meshsync_profile_free(copy);
    free(bytes);
}

static meshsync_profile *from_values(const uint8_t *data, size_t size)
{
    meshsync_profile *profile = NULL;
    must(meshsync_profile_new(NULL, &profile, NULL) == MESHSYNC_OK);
    for (size_t i = 0; i + 16 <= size; i += 3) {
        meshsync_cell cell = {.name = "x",
                              .type = {.kind = data[size / 2] % 26, .scale = data[i] % 39},
                              .bytes = {data + i, 16}};
        memcpy(&cell.integer, data + i, sizeof cell.integer);
        memcpy(&cell.real, data + i, sizeof cell.real);
        const meshsync_status status = meshsync_profile_add_row(profile, &cell, 1, NULL);
        must(status == MESHSYNC_OK || status == MESHSYNC_E_INVALID);
    }
    return profile;
}

/* Offers the input, and ever shorter parts of it, as a numeral and as a vector. */
static void check_text(const uint8_t *data, size_t size)
{
    const char *const name = "v";
    const meshsync_profile_options options = {
        .size = sizeof options, .embeddings = &name, .embeddings_count = 1};
    meshsync_profile *profile = NULL;
    must(meshsync_profile_new(&options, &profile, NULL) == MESHSYNC_OK);
    for (size_t len = size; len > 0; len /= 2) {
        const meshsync_cell cells[] = {
            {.name = "x", .type.kind = MESHSYNC_KIND_STR, .bytes = {data, len}},
            {.name = name, .type.kind = MESHSYNC_KIND_JSON, .bytes = {data, size}}};
        const meshsync_status added = meshsync_profile_add_row(profile, cells, 2, NULL);
        must(added == MESHSYNC_OK || added == MESHSYNC_E_INVALID);
    }
    const meshsync_status status =
        meshsync_profile_drift(profile, profile, 0, check_drift, profile, NULL);
    must(status == MESHSYNC_OK || status == MESHSYNC_E_TYPE);
    meshsync_profile_free(profile);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    meshsync_profile *built = from_values(data, size);
    meshsync_profile *read = NULL;
    meshsync_error error = {0};
    if (meshsync_profile_unpack(msy_bytes(data, size), &read, &error) == MESHSYNC_OK) {
        check(read);
        must(meshsync_profile_drift(read, built, 0, check_drift, NULL, NULL) == MESHSYNC_OK);
        must(meshsync_profile_merge(built, read, &error) == MESHSYNC_OK ||
             error.status == MESHSYNC_E_LIMIT);
    } else {
        must(read == NULL && error.message[0] != '\0');
    }
    check(built);
    check_text(data, size);
    meshsync_profile_free(built);
    meshsync_profile_free(read);
    return 0;
}
