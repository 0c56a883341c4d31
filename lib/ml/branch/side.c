/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and compares the items of a collection. See side.h. */
#include "ml/branch/side.h"

#include <math.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* A few milliseconds of work. */
enum { POLL_STEPS = 4096 };
enum { STAMPS_SPACE_VERSION = 4 };

meshsync_status msy_branch_step(struct msy_branch_call *call)
{
    return call->steps++ % POLL_STEPS == 0 && call->interrupt != NULL &&
                   call->interrupt(call->user) != 0
               ? msy_fail(call->error, MESHSYNC_E_CANCELLED,
                          "cancelled: repeat the call to complete it")
               : MESHSYNC_OK;
}

void msy_side_path_decode(struct msy_side_path *path, meshsync_bytes encoded)
{
    uint32_t count = 0;
    size_t len = 0;
    for (uint8_t *at = path->bytes; count < MESHSYNC_PATH_PARTS_MAX &&
                                    meshsync_entry_part(encoded, count, at, &len) == MESHSYNC_OK;
         at += len) {
        path->parts[count++] = msy_bytes(at, len);
    }
    path->path = (meshsync_path){path->parts, count};
}

bool msy_side_path_starts(const meshsync_path *path, const meshsync_path *start)
{
    bool starts = path->parts_count >= start->parts_count;
    for (size_t i = 0; starts && i < start->parts_count; i++) {
        starts = msy_bytes_equal(path->parts[i], start->parts[i]);
    }
    return starts;
}

int msy_side_path_order(const meshsync_path *a, const meshsync_path *b)
{
    int order = 0;
    for (size_t i = 0; order == 0 && i < a->parts_count && i < b->parts_count; i++) {
        order = msy_bytes_compare(a->parts[i], b->parts[i]);
    }
    return order != 0 ? order : (int)a->parts_count - (int)b->parts_count;
}

/* ---- Opening ---- */

/* Finds the type that the collection had at the version. It may have been dropped since. Stored
 * names keep digests comparable whichever side renames a column. */
static meshsync_status side_open_table(struct msy_side *side, const char *version)
{
    const meshsync_table_options options = {
        .size = sizeof options, .missing_ok = 1, .naming = MESHSYNC_NAMING_STORED};
    meshsync_error *error = side->call->error;
    meshsync_collection_info now = {.size = sizeof now};
    meshsync_table_info info = {.size = sizeof info};
    meshsync_scan *scan = NULL;
    meshsync_status status = meshsync_collection_find(side->call->space, side->name, &now, error);
    if (version != NULL && (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND)) {
        status = meshsync_scan_open(side->snapshot, side->name, NULL, &scan, error);
        meshsync_scan_close(scan);
    }
    side->type = now.type;
    side->view = now.view;
    if (status != MESHSYNC_OK || now.type == MESHSYNC_SET || now.type == MESHSYNC_COUNTER) {
        return status;
    }
    meshsync_space_info space = {.size = sizeof space};
    status = meshsync_space_get_info(side->call->space, &space, error);
    status = status == MESHSYNC_OK
                 ? meshsync_table_open(side->call->space, side->name, &options, &side->table, error)
                 : status;
    status = status == MESHSYNC_OK
                 ? meshsync_table_get_info(side->table, side->snapshot, &info, error)
                 : status;
    side->type = info.by_column != 0 ? MESHSYNC_MAP : MESHSYNC_REGISTER;
    side->has_columns = info.columns_count + info.key_count > 0;
    side->has_stamps = space.space_version >= STAMPS_SPACE_VERSION &&
                       side->type == MESHSYNC_REGISTER && side->view == MESHSYNC_VIEW_LWW;
    side->dropped = calloc(info.names_count + 1, sizeof *side->dropped);
    for (size_t i = 0; side->dropped != NULL && i < info.names_count; i++) {
        side->dropped[side->dropped_count] =
            msy_side_hash(0, meshsync_bytes_of(info.names[i].stored));
        side->dropped_count += info.names[i].current == NULL;
    }
    return side->dropped != NULL ? status : msy_ml_no_memory(error);
}

bool msy_side_has_dropped(const struct msy_side *side, uint64_t column)
{
    bool found = false;
    for (size_t i = 0; i < side->dropped_count; i++) {
        found = found || side->dropped[i] == column;
    }
    return found;
}

meshsync_bytes msy_side_column_name(const struct msy_side *side, meshsync_bytes stored)
{
    meshsync_table_info info = {.size = sizeof info};
    if (meshsync_table_get_info(side->table, side->snapshot, &info, NULL) != MESHSYNC_OK) {
        return stored;
    }
    for (size_t i = 0; i < info.names_count; i++) {
        if (msy_bytes_equal(meshsync_bytes_of(info.names[i].stored), stored)) {
            return meshsync_bytes_of(info.names[i].name);
        }
    }
    return stored;
}

meshsync_status msy_side_open(struct msy_side *side, struct msy_branch_call *call, const char *name,
                              const char *version)
{
    meshsync_error *error = call->error;
    struct timespec now = {.tv_sec = 0};
    *side = (struct msy_side){.call = call, .name = name};
    meshsync_status status =
        version != NULL ? meshsync_snapshot_open_at(call->space, version, &side->snapshot, error)
                        : meshsync_snapshot_open(call->space, &side->snapshot, error);
    (void)clock_gettime(CLOCK_REALTIME, &now);
    side->now_ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    status = status == MESHSYNC_OK ? meshsync_snapshot_hold(side->snapshot, error) : status;
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_use_rules(side->snapshot, MESHSYNC_RULES_IGNORE, error)
                 : status;
    return status == MESHSYNC_OK ? side_open_table(side, version) : status;
}

void msy_side_close(struct msy_side *side)
{
    free(side->dropped);
    meshsync_table_close(side->table);
    meshsync_snapshot_close(side->snapshot);
    *side = (struct msy_side){.call = NULL};
}

/* ---- Digests ---- */

static uint64_t digest_keyed(uint64_t seed, uint64_t number, meshsync_bytes bytes)
{
    uint8_t key[crypto_shorthash_siphash24_KEYBYTES], hash[crypto_shorthash_siphash24_BYTES];
    msy_put_be64(key, seed);
    msy_put_be64(key + 8, number);
    (void)crypto_shorthash_siphash24(hash, bytes.len > 0 ? bytes.data : key, bytes.len, key);
    return msy_get_be64(hash);
}

static uint64_t digest_number(uint64_t seed, uint64_t number)
{
    return digest_keyed(seed, number, msy_bytes(NULL, 0));
}

static uint64_t digest_real(uint64_t seed, double real)
{
    uint64_t bits = 0;
    memcpy(&bits, &real, sizeof bits);
    return digest_number(seed, isnan(real) ? UINT64_MAX : bits);
}

uint64_t msy_side_hash(uint64_t seed, meshsync_bytes bytes)
{
    return digest_keyed(seed, 0, bytes);
}

uint64_t msy_side_hash_path(const meshsync_path *path)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < path->parts_count; i++) {
        hash = msy_side_hash(hash, path->parts[i]);
    }
    return hash;
}

bool msy_side_is_null(const meshsync_cell *cell)
{
    return cell->type.kind == MESHSYNC_KIND_NULL && cell->type.lists == 0;
}

/* The recursion is limited by MESHSYNC_DEPTH_MAX. */
uint64_t msy_side_hash_cell(uint64_t seed, const meshsync_cell *cell)
{
    const uint64_t kind = (uint64_t)cell->type.kind;
    const int64_t exact_max = INT64_C(1) << 53;
    if (cell->type.lists == 0 && kind == MESHSYNC_KIND_STRUCT) {
        uint64_t sum = 0; /* A struct may gain members, in any order. */
        for (size_t i = 0; i < cell->items_count; i++) {
            const meshsync_cell *member = &cell->items[i];
            const meshsync_bytes name = {(const uint8_t *)member->name, strlen(member->name)};
            sum += msy_side_is_null(member)
                       ? 0
                       : msy_side_hash_cell(digest_keyed(seed, 0, name), member);
        }
        return digest_number(seed + kind, sum);
    }
    if (cell->type.lists > 0 || kind == MESHSYNC_KIND_MAP) {
        seed = digest_number(~seed, cell->items_count);
        for (size_t i = 0; i < cell->items_count; i++) {
            seed = msy_side_hash_cell(seed, &cell->items[i]);
        }
        return seed;
    }
    for (size_t i = 0; i < cell->type.dims_count; i++) {
        seed = digest_number(seed, cell->type.shape[i]);
    }
    if (cell->type.dims_count > 0 || kind == MESHSYNC_KIND_DECIMAL ||
        (kind >= MESHSYNC_KIND_STR && kind <= MESHSYNC_KIND_JSON)) {
        return digest_keyed(seed + kind, cell->type.scale, cell->bytes);
    }
    if (kind >= MESHSYNC_KIND_F2 && kind <= MESHSYNC_KIND_F8) {
        return digest_real(seed + MESHSYNC_KIND_F8, cell->real);
    }
    if (kind >= MESHSYNC_KIND_I1 && kind <= MESHSYNC_KIND_U8 && cell->integer <= exact_max &&
        cell->integer >= (kind == MESHSYNC_KIND_U8 ? 0 : -exact_max)) {
        return digest_real(seed + MESHSYNC_KIND_F8, (double)cell->integer);
    }
    return digest_number(seed + kind, kind == MESHSYNC_KIND_NULL ? 0 : (uint64_t)cell->integer);
}

static void digest_add(struct msy_side_digest *digest, const struct msy_side_item *item,
                       const meshsync_table_row *row)
{
    const meshsync_value *value = &item->entry.value;
    const uint64_t path = msy_side_hash_path(item->path);
    uint64_t stored = digest_number(path + (uint64_t)item->entry.kind, (uint64_t)value->type);
    stored = digest_keyed(digest_real(stored, value->real), (uint64_t)value->integer, value->bytes);
    digest->stored += stored;
    digest->meaning += row->is_row != 0 ? path : stored;
    for (size_t i = 0; i < row->cells_count; i++) {
        const meshsync_cell *cell = &row->cells[i];
        if (!msy_side_is_null(cell)) {
            digest->meaning +=
                msy_side_hash_cell(msy_side_hash(path, meshsync_bytes_of(cell->name)), cell);
        }
    }
}

bool msy_side_same(const struct msy_side_digest *a, const struct msy_side_digest *b)
{
    return a->stored == b->stored || a->meaning == b->meaning;
}

meshsync_status msy_side_row(struct msy_side *side, const struct msy_side_item *item, bool own,
                             meshsync_table_row *row)
{
    meshsync_sibling written = {.value = item->entry.value};
    meshsync_error *error = side->call->error;
    *row = (meshsync_table_row){.size = sizeof *row};
    if (!side->has_columns || item->entry.kind != MSY_SIDE_VALUE || item->path->parts_count > 2) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        meshsync_table_decode(side->table, side->snapshot, item->path, &written, row, error);
    /* The columns of a row of release 0.2 may depend on its author. */
    if (status == MESHSYNC_E_TYPE && own && item->entry.siblings_count == 1 &&
        meshsync_sibling_at(side->snapshot, 0, &written, NULL) == MESHSYNC_OK) {
        status =
            meshsync_table_decode(side->table, side->snapshot, item->path, &written, row, error);
    }
    if (status != MESHSYNC_OK) {
        *row = (meshsync_table_row){.size = sizeof *row};
    }
    return status;
}

meshsync_status msy_side_digest(struct msy_side *side, const struct msy_side_item *item, bool own,
                                struct msy_side_digest *digest)
{
    meshsync_table_row row;
    const meshsync_status status = msy_side_row(side, item, own, &row);
    if (item->entry.kind != MSY_SIDE_ABSENT) {
        digest_add(digest, item, &row);
    }
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status; /* Its bytes were added instead. */
}

/* ---- Reading ---- */

static meshsync_status side_lookup(struct msy_side *side, struct msy_side_item *item)
{
    return meshsync_get(side->snapshot, side->name, item->path, &item->entry, side->call->error);
}

/* The max and min views order rows by their cells, which only the table does. */
static meshsync_status side_lookup_row(struct msy_side *side, struct msy_side_item *item)
{
    meshsync_table_row row = {.size = sizeof row};
    struct msy_side_digest shown = {0, 0};
    meshsync_status status = meshsync_table_get(side->table, side->snapshot, item->path->parts[0],
                                                &row, side->call->error);
    if (status == MESHSYNC_OK && row.is_row != 0) {
        digest_add(&shown, item, &row);
    }
    status = status == MESHSYNC_OK || status == MESHSYNC_E_TYPE ? side_lookup(side, item) : status;
    struct msy_side_item other = *item;
    for (uint32_t i = 0;
         i < item->entry.siblings_count && status == MESHSYNC_OK && item->entry.value.reserved == 0;
         i++) {
        struct msy_side_digest digest = {0, 0};
        meshsync_sibling sibling = {.hlc = 0};
        status = meshsync_sibling_at(side->snapshot, i, &sibling, side->call->error);
        other.entry.value = sibling.value;
        status = status == MESHSYNC_OK ? msy_side_digest(side, &other, false, &digest) : status;
        item->entry.value = digest.meaning == shown.meaning ? sibling.value : item->entry.value;
    }
    return status;
}

/* Chooses among concurrent values as an ordinary read does, unless all are in quarantine. */
static meshsync_status side_choose(struct msy_side *side, struct msy_side_item *item)
{
    meshsync_status status =
        meshsync_snapshot_use_rules(side->snapshot, MESHSYNC_RULES_UNMERGED, side->call->error);
    if (status == MESHSYNC_OK) {
        status = side->has_columns && item->path->parts_count == 1 ? side_lookup_row(side, item)
                                                                   : side_lookup(side, item);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    const bool hidden = status == MESHSYNC_E_NOT_FOUND;
    status = meshsync_snapshot_use_rules(side->snapshot, MESHSYNC_RULES_IGNORE, side->call->error);
    return status == MESHSYNC_OK && hidden ? side_lookup(side, item) : status;
}

/* Completes an item whose entry was just read. */
static meshsync_status side_complete(struct msy_side *side, struct msy_side_item *item)
{
    meshsync_status status = item->entry.siblings_count > 1 ? side_choose(side, item) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && item->entry.kind == MSY_SIDE_VALUE) {
        status = meshsync_entry_due(side->snapshot, &item->due_ms, side->call->error);
    }
    if (item->due_ms != 0 && item->due_ms <= side->now_ms) {
        item->entry.kind = MSY_SIDE_ABSENT;
        item->due_ms = 0;
    }
    return status;
}

meshsync_status msy_side_get(struct msy_side *side, const meshsync_path *path,
                             struct msy_side_item *item)
{
    *item = (struct msy_side_item){.path = path};
    meshsync_snapshot_release(side->snapshot);
    const meshsync_status status = side_lookup(side, item);
    if (status == MESHSYNC_E_NOT_FOUND) {
        item->entry.kind = MSY_SIDE_ABSENT;
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? side_complete(side, item) : status;
}

/* Sets *differ if the siblings of the entry that was read last do. */
static meshsync_status side_compare_siblings(struct msy_side *side, struct msy_side_item *item,
                                             bool *differ)
{
    struct msy_side_digest first = {0, 0};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < item->entry.siblings_count && status == MESHSYNC_OK; i++) {
        struct msy_side_digest digest = {0, 0};
        meshsync_sibling sibling = {.hlc = 0};
        status = meshsync_sibling_at(side->snapshot, i, &sibling, side->call->error);
        item->entry.value = sibling.value;
        status = status == MESHSYNC_OK ? msy_side_digest(side, item, false, &digest) : status;
        first = i == 0 ? digest : first;
        *differ = *differ || !msy_side_same(&first, &digest);
    }
    return status;
}

/* Returns true if the rules choose among the siblings of a row. */
static bool side_rules_decide(const struct msy_side *side, meshsync_bytes key)
{
    meshsync_table_info before = {.size = sizeof before}, after = before;
    meshsync_table_row row = {.size = sizeof row};
    return meshsync_table_get_info(side->table, side->snapshot, &before, NULL) == MESHSYNC_OK &&
           meshsync_table_get(side->table, side->snapshot, key, &row, NULL) == MESHSYNC_OK &&
           meshsync_table_get_info(side->table, side->snapshot, &after, NULL) == MESHSYNC_OK &&
           after.preferred_read > before.preferred_read &&
           after.conflicts_read == before.conflicts_read;
}

bool msy_side_lacks_stamps(const struct msy_side *side, meshsync_bytes key)
{
    meshsync_table_info before = {.size = sizeof before}, after = before;
    meshsync_table_row row = {.size = sizeof row};
    return meshsync_table_get_info(side->table, side->snapshot, &before, NULL) == MESHSYNC_OK &&
           meshsync_table_get(side->table, side->snapshot, key, &row, NULL) == MESHSYNC_OK &&
           meshsync_table_get_info(side->table, side->snapshot, &after, NULL) == MESHSYNC_OK &&
           after.conflicts_read > before.conflicts_read;
}

meshsync_status msy_side_hides(struct msy_side *side, const meshsync_path *path, bool *hides)
{
    struct msy_side_item item = {.path = path};
    *hides = false;
    if ((side->view != MESHSYNC_VIEW_LWW && side->view != MESHSYNC_VIEW_MV) ||
        (path->parts_count == 2 && msy_side_has_dropped(side, msy_side_hash(0, path->parts[1])))) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        meshsync_snapshot_use_rules(side->snapshot, MESHSYNC_RULES_UNMERGED, side->call->error);
    status = status == MESHSYNC_OK ? side_lookup(side, &item) : status;
    if (status == MESHSYNC_OK && item.entry.siblings_count > 1 &&
        item.entry.kind == MSY_SIDE_VALUE) {
        status = side_compare_siblings(side, &item, hides);
    }
    *hides = *hides && (side->view == MESHSYNC_VIEW_MV || !side_rules_decide(side, path->parts[0]));
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? meshsync_snapshot_use_rules(side->snapshot, MESHSYNC_RULES_IGNORE,
                                             side->call->error)
               : status;
}

meshsync_status msy_side_walk(struct msy_side *side, const meshsync_path *path,
                              msy_side_visit_fn visit, void *user)
{
    meshsync_scan_options range = {.size = sizeof range, .deep = 1};
    meshsync_scan *scan = NULL;
    struct msy_side_path found;
    if (path != NULL) {
        range.below = (meshsync_path){path->parts, path->parts_count - 1};
        range.prefix = path->parts[path->parts_count - 1];
    }
    meshsync_status status =
        meshsync_scan_open(side->snapshot, side->name, &range, &scan, side->call->error);
    while (status == MESHSYNC_OK && (status = msy_branch_step(side->call)) == MESHSYNC_OK) {
        struct msy_side_item item = {.path = &found.path};
        meshsync_snapshot_release(side->snapshot);
        status = meshsync_scan_next(scan, &item.entry, side->call->error);
        if (status != MESHSYNC_OK) {
            break;
        }
        msy_side_path_decode(&found, item.entry.key);
        if (path != NULL && found.path.parts_count < path->parts_count) {
            continue;
        }
        status = path == NULL || msy_side_path_starts(item.path, path) ? side_complete(side, &item)
                                                                       : MESHSYNC_E_END;
        if (status == MESHSYNC_OK && item.entry.kind != MSY_SIDE_ABSENT) {
            status = visit(user, &item);
        }
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_side_unit(struct msy_side *side, const meshsync_path *path,
                              msy_side_visit_fn visit, void *user)
{
    struct msy_side_item item;
    if (side->type == MESHSYNC_MAP) {
        return msy_side_walk(side, path, visit, user);
    }
    const meshsync_status status = msy_side_get(side, path, &item);
    return status == MESHSYNC_OK && item.entry.kind != MSY_SIDE_ABSENT ? visit(user, &item)
                                                                       : status;
}

meshsync_status msy_side_records(const struct msy_side *side, const char *branch, const char *group,
                                 msy_side_visit_fn visit, void *user)
{
    const meshsync_bytes parts[] = {meshsync_bytes_of(branch), meshsync_bytes_of(group)};
    struct msy_side records = {
        .call = side->call, .name = MSY_BRANCHES, .type = MESHSYNC_MAP, .snapshot = side->snapshot};
    const meshsync_status status = msy_side_walk(&records, &(meshsync_path){parts, 2}, visit, user);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_side_summarize(void *summary, const struct msy_side_item *item)
{
    struct msy_side_summary *sum = summary;
    sum->due_ms += item->due_ms;
    sum->kind = item->entry.kind;
    sum->exists = true;
    if (item->entry.siblings_count > 1 && item->entry.value.reserved == MESHSYNC_MERGE_MISSING) {
        sum->digest.stored += sum->own ? 1 : 2; /* An unknown value equals no other. */
        sum->digest.meaning += sum->own ? 1 : 2;
    }
    return msy_side_digest(sum->reader, item, sum->own, &sum->digest);
}

struct side_leaf {
    size_t depth;
    struct msy_side_summary *summary;
};

static meshsync_status side_add_leaf(void *user, const struct msy_side_item *item)
{
    const struct side_leaf *leaf = user;
    return item->path->parts_count == leaf->depth ? msy_side_summarize(leaf->summary, item)
                                                  : MESHSYNC_E_END;
}

meshsync_status msy_side_leaf(struct msy_side *side, const meshsync_path *path,
                              struct msy_side_summary *summary)
{
    return side->type == MESHSYNC_REGISTER
               ? msy_side_unit(side, path, msy_side_summarize, summary)
               : msy_side_walk(side, path, side_add_leaf,
                               &(struct side_leaf){path->parts_count, summary});
}

meshsync_status msy_side_check(const struct msy_side *side, const struct msy_side_item *item)
{
    const meshsync_entry *entry = &item->entry;
    const int32_t type = entry->kind == MSY_SIDE_ELEMENT ? MESHSYNC_SET
                         : item->path->parts_count > 1   ? MESHSYNC_MAP
                                                         : MESHSYNC_REGISTER;
    meshsync_error *error = side->call->error;
    if (entry->kind == MSY_SIDE_COUNTER) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "\"%s\" has counters, which cannot be branched or merged: keep them in "
                        "another collection",
                        side->name);
    }
    if (entry->siblings_count > 1 && entry->value.reserved == MESHSYNC_MERGE_MISSING) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "\"%s\" has conflicts that only its merge function can resolve: write the "
                        "merged values first",
                        side->name);
    }
    if (entry->kind == MSY_SIDE_CONTAINER ? side->type == MESHSYNC_REGISTER : side->type != type) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "\"%s\" has keys that were written under another collection type: write "
                        "them again first",
                        side->name);
    }
    return MESHSYNC_OK;
}
