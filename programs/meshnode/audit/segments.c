/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Appends to, rotates and reads the segments of the access log. The key of a batch consists of the
 * complement of the segment's remaining capacity, the time and the process id. Keys therefore rise
 * whatever the clock does, and several processes can append without further shared state.
 */
#include "audit/segments.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "audit/local.h"

#define SEGMENT_COLLECTION "batches"
#define SEGMENT_SPAN_MS (AUDIT_RETENTION_MS / 9)

enum {
    SEGMENTS_COUNT_MAX =
        11, /* Of one kind: nine cover the retention period, and two overlap its ends. */
    SEGMENT_OVERHEAD_BYTES = 768, /* What the change of one batch adds to the store. */
    AUDIT_BYTES_DEFAULT = 512 << 20
};

const char *const audit_kind_names[AUDIT_KINDS] = {"read", "write", "admin", "denied"};

struct segment_list {
    uint32_t count;
    meshsync_space *oldest, *newest;
    uint64_t newest_number;
};

/* Finds the segments whose number is less than `below`. */
static meshsync_status segments_list(meshsync_node *node, enum audit_kind kind, uint64_t below,
                                     struct segment_list *list)
{
    char prefix[32];
    const size_t len =
        (size_t)snprintf(prefix, sizeof prefix, "_audit.%s.", audit_kind_names[kind]);
    meshsync_space *space = NULL;
    meshsync_space *previous = NULL;
    meshsync_status status = MESHSYNC_OK;
    uint32_t index = 0;
    *list = (struct segment_list){.count = 0};
    while ((status = meshsync_local_at(node, index, &space)) == MESHSYNC_OK) {
        index++;
    }
    /* Go backwards, so that a concurrent erasure repeats a segment instead of skipping one. */
    while (index-- > 0 && (status == MESHSYNC_OK || status == MESHSYNC_E_END)) {
        uint64_t number = 0;
        status = meshsync_local_at(node, index, &space);
        const char *name =
            status == MESHSYNC_OK && space != previous ? meshsync_space_name(space) : "";
        previous = space;
        if (strncmp(name, prefix, len) == 0 && parse_u64(name + len, below - 1, &number) &&
            number < below) {
            list->newest = list->count == 0 ? space : list->newest;
            list->newest_number = list->count == 0 ? number : list->newest_number;
            list->oldest = space;
            list->count++;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Moves `at` to the next batch of its segment in the given direction, or to the first if
 * at->stored_ms is 0. Returns E_END if there is none. */
static meshsync_status segment_step(struct segments_reader *at, meshsync_direction direction,
                                    bool copies, meshsync_error *error)
{
    const meshsync_scan_options options = {
        .size = sizeof options,
        .from = {at->key, at->stored_ms != 0 ? sizeof at->key : 0},
        .direction = (int32_t)direction};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry = {.kind = 0};
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    meshsync_status status = meshsync_snapshot_open(at->space, &snapshot, error);
    status = status == MESHSYNC_OK
                 ? meshsync_scan_open(snapshot, SEGMENT_COLLECTION, &options, &scan, error)
                 : status;
    for (int i = at->stored_ms != 0 ? 2 : 1; i > 0 && status == MESHSYNC_OK; i--) {
        status = meshsync_scan_next(scan, &entry, error);
    }
    status = status == MESHSYNC_OK ? meshsync_entry_part(entry.key, 0, key, &len) : status;
    if (status == MESHSYNC_OK && (len != sizeof at->key || entry.value.bytes.len == 0)) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    if (status == MESHSYNC_OK) {
        memcpy(at->key, key, len);
        at->stored_ms = local_get_u64(key + 8) / 1000 + 1;
    }
    if (status == MESHSYNC_OK && copies) {
        free(at->batch);
        at->batch = strndup((const char *)entry.value.bytes.data, entry.value.bytes.len);
        at->len = at->batch != NULL ? strlen(at->batch) : 0;
        status = at->batch != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    /* The segment may have no collection yet, or may just have been erased. */
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
}

uint64_t segments_size(meshsync_node *node, enum audit_kind kind, uint64_t total_bytes)
{
    static const uint64_t eighths[AUDIT_KINDS] = {
        [AUDIT_READ] = 2, [AUDIT_WRITE] = 4, [AUDIT_ADMIN] = 1, [AUDIT_DENIED] = 1};
    meshsync_stats stats = {.size = sizeof stats};
    if (total_bytes == 0) {
        const bool small = meshsync_node_stats(node, &stats) == MESHSYNC_OK &&
                           stats.store_bytes_max != 0 &&
                           stats.store_bytes_max / 8 < AUDIT_BYTES_DEFAULT;
        total_bytes = small ? stats.store_bytes_max / 8 : AUDIT_BYTES_DEFAULT;
    }
    return total_bytes / 8 * eighths[kind] / SEGMENTS_COUNT_MAX;
}

uint64_t segments_used(meshsync_node *node)
{
    uint64_t bytes = 0;
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_local_at(node, i, &space) == MESHSYNC_OK; i++) {
        struct segments_reader first = {.space = space};
        struct segments_reader last = first;
        if (strncmp(meshsync_space_name(space), "_audit.", strlen("_audit.")) == 0 &&
            segment_step(&first, MESHSYNC_ASCENDING, true, NULL) == MESHSYNC_OK &&
            segment_step(&last, MESHSYNC_DESCENDING, false, NULL) == MESHSYNC_OK) {
            bytes += first.len + SEGMENT_OVERHEAD_BYTES + local_get_u64(last.key) -
                     local_get_u64(first.key);
        }
        free(first.batch);
    }
    return bytes;
}

meshsync_status segments_append(meshsync_node *node, enum audit_kind kind, meshsync_bytes batch,
                                uint64_t segment_bytes, meshsync_error *error)
{
    const uint64_t now_us = local_now_us();
    const uint64_t cost = batch.len + SEGMENT_OVERHEAD_BYTES;
    struct segment_list list;
    meshsync_status status = segments_list(node, kind, UINT64_MAX, &list);
    struct segments_reader first = {.space = list.newest};
    struct segments_reader last = first;
    uint64_t capacity = segment_bytes > cost ? segment_bytes : cost;
    uint64_t number = list.count > 0 ? list.newest_number : 1;
    if (status == MESHSYNC_OK && list.count > 0) {
        status = segment_step(&first, MESHSYNC_ASCENDING, false, error);
        status =
            status == MESHSYNC_OK ? segment_step(&last, MESHSYNC_DESCENDING, false, error) : status;
        const uint64_t left = ~local_get_u64(last.key);
        /* A lower limit begins a segment, so that the keys of each show its size. */
        if (status == MESHSYNC_OK && left >= cost && left <= capacity &&
            now_us / 1000 < first.stored_ms + SEGMENT_SPAN_MS) {
            capacity = left;
        } else if (status != MESHSYNC_E_END) {
            number += 1;
        }
        /* Recording continues after a damaged segment. */
        status =
            status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
    }
    char name[MESHSYNC_NAME_BYTES_MAX];
    uint8_t key[SEGMENT_KEY_BYTES];
    meshsync_space *space = NULL;
    const meshsync_value value = meshsync_value_bytes(batch.data, batch.len);
    (void)snprintf(name, sizeof name, "_audit.%s.%" PRIu64, audit_kind_names[kind], number);
    local_put_u64(key, ~(capacity - cost));
    local_put_u64(key + 8, now_us);
    local_put_u64(key + 16, (uint64_t)getpid());
    status = status == MESHSYNC_OK ? local_ensure(node, name, SEGMENT_COLLECTION, &space, error)
                                   : status;
    return status == MESHSYNC_OK
               ? meshsync_put(space, SEGMENT_COLLECTION, (meshsync_bytes){key, sizeof key}, &value,
                              NULL, error)
               : status;
}

meshsync_status segments_trim(meshsync_node *node, enum audit_kind kind, bool *early,
                              meshsync_error *error)
{
    struct segment_list list;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = segments_list(node, kind, UINT64_MAX, &list)) == MESHSYNC_OK &&
           list.count > 0) {
        struct segments_reader last = {.space = list.oldest};
        const bool expired =
            segment_step(&last, MESHSYNC_DESCENDING, false, error) == MESHSYNC_OK &&
            last.stored_ms + AUDIT_RETENTION_MS < local_now_us() / 1000;
        if (!expired && list.count <= SEGMENTS_COUNT_MAX) {
            break;
        }
        *early = *early || !expired;
        status = meshsync_space_leave(list.oldest, MESHSYNC_LEAVE_ERASE, error);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* Another process erased it. */
}

meshsync_status segments_read(meshsync_node *node, struct segments_reader *reader,
                              meshsync_error *error)
{
    for (;;) {
        struct segment_list list;
        meshsync_status status = reader->space != NULL
                                     ? segment_step(reader, MESHSYNC_DESCENDING, true, error)
                                     : MESHSYNC_E_END;
        if (status != MESHSYNC_E_END) {
            return status;
        }
        status = segments_list(node, reader->kind,
                               reader->space != NULL ? reader->number : UINT64_MAX, &list);
        if (status != MESHSYNC_OK || list.count == 0) {
            return status != MESHSYNC_OK ? status : MESHSYNC_E_END;
        }
        reader->space = list.newest;
        reader->number = list.newest_number;
        reader->stored_ms = 0;
    }
}
