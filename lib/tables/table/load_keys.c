/* SPDX-License-Identifier: Apache-2.0 */
/* Generates keys for input without a key column: the time of the load in milliseconds, 75 random
 * bits and the row's position, as 32 digits in base 32. Nodes need not coordinate. */
#include "node/node.h"
#include "state/read_set.h"
#include "table/load.h"

enum { KEYS_TIME_DIGITS = 9, KEYS_POSITION_DIGITS = 8, KEYS_DIGIT_BITS = 5, KEYS_BASE = 32 };
/* A load sorts after earlier ones whose clock was ahead by less than this, a day. */
enum { KEYS_SKEW_MS_MAX = 86400000 };

static const char keys_digits[] = "0123456789abcdefghjkmnpqrstvwxyz";

static void keys_format(uint64_t number, char *out, size_t count)
{
    for (; count > 0; number >>= KEYS_DIGIT_BITS) {
        out[--count] = keys_digits[number % KEYS_BASE];
    }
}

/* Returns the time in a generated key, or 0 if the path starts otherwise. */
static uint64_t keys_time(meshsync_bytes path)
{
    uint64_t time_ms = 0;
    for (size_t i = 0; i < KEYS_TIME_DIGITS; i++) {
        const char *digit = i < path.len ? memchr(keys_digits, path.data[i], KEYS_BASE) : NULL;
        if (digit == NULL) {
            return 0;
        }
        time_ms = time_ms << KEYS_DIGIT_BITS | (uint64_t)(digit - keys_digits);
    }
    return time_ms;
}

struct msy_read_set *msy_load_pause_reads(const struct msy_load *load)
{
    meshsync_snapshot *snapshot = msy_handle_object(load->snapshot, MSY_HANDLE_SNAPSHOT);
    return snapshot != NULL ? msy_reads_pause(&snapshot->view) : NULL;
}

void msy_load_resume_reads(const struct msy_load *load, struct msy_read_set *reads)
{
    if (reads != NULL) {
        meshsync_snapshot *snapshot = msy_handle_object(load->snapshot, MSY_HANDLE_SNAPSHOT);
        snapshot->view.reads = reads;
    }
}

meshsync_status msy_load_choose_stem(struct msy_load *load, const char *table)
{
    meshsync_node *node = load->space->node;
    char *stem = load->key_stem;
    const uint64_t now_ms = msy_node_unix_ms(node);
    const meshsync_scan_options latest = {.size = sizeof latest,
                                          .from = msy_bytes(stem, KEYS_TIME_DIGITS),
                                          .direction = MESHSYNC_DESCENDING};
    meshsync_scan *scan = NULL;
    meshsync_entry entry = {.kind = 0};
    keys_format(now_ms + KEYS_SKEW_MS_MAX, stem, KEYS_TIME_DIGITS);
    struct msy_read_set *reads = msy_load_pause_reads(load);
    meshsync_status status =
        meshsync_scan_open(load->snapshot, table, &latest, &scan, &load->error);
    status = status == MESHSYNC_OK ? meshsync_scan_next(scan, &entry, &load->error) : status;
    status = entry.value.reserved == MESHSYNC_MERGE_MISSING ? MESHSYNC_OK : status;
    const uint64_t last_ms = status == MESHSYNC_OK ? keys_time(entry.key) : 0;
    meshsync_scan_close(scan);
    msy_load_resume_reads(load, reads);
    node->entropy.fill(node->entropy.user, stem, sizeof load->key_stem);
    for (size_t i = KEYS_TIME_DIGITS; i < sizeof load->key_stem; i++) {
        stem[i] = keys_digits[(uint8_t)stem[i] % KEYS_BASE];
    }
    keys_format(last_ms < now_ms ? now_ms : last_ms + 1, stem, KEYS_TIME_DIGITS);
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_load_generate_key(struct msy_load *load, uint64_t position)
{
    char key[MSY_LOAD_STEM_BYTES + KEYS_POSITION_DIGITS];
    memcpy(key, load->key_stem, MSY_LOAD_STEM_BYTES);
    keys_format(position, key + MSY_LOAD_STEM_BYTES, KEYS_POSITION_DIGITS);
    return msy_buf_append(&load->key, key, sizeof key);
}
