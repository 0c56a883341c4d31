/* SPDX-License-Identifier: Apache-2.0 */
/* The part of 'status' about rules. A count reads its collection, and monitors ask every few
 * seconds, so a running node reuses counts. */
#include <inttypes.h>
#include <pthread.h>
#include <string.h>

#include "ml/rules.h"
#include "print.h"

enum {
    QUARANTINE_SCAN_MS_MAX = 2000, /* For one space. Enough for several million rows. */
    QUARANTINE_REST_FACTOR = 50,   /* Counts of a collection take at most 2% of the time... */
    QUARANTINE_CREDIT_MS = 50000,  /* ...after a second's worth of them. */
    QUARANTINE_CACHED_MAX = 256
};

struct quarantine_count {
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t basis[MESHSYNC_DIGEST_BYTES];
    uint64_t rows, rest_until_ms;
};

static pthread_mutex_t quarantine_lock = PTHREAD_MUTEX_INITIALIZER;
static struct quarantine_count quarantine_cache[QUARANTINE_CACHED_MAX];

/* Returns the entry of a collection, which may replace the one that was due first. */
static struct quarantine_count *quarantine_slot(const uint8_t *id,
                                                const meshsync_collection_info *info)
{
    struct quarantine_count *first = quarantine_cache;
    for (size_t i = 0; i < QUARANTINE_CACHED_MAX; i++) {
        struct quarantine_count *slot = &quarantine_cache[i];
        if (memcmp(slot->space, id, sizeof slot->space) == 0 &&
            strcmp(slot->name, info->name) == 0) {
            return slot;
        }
        first = slot->rest_until_ms < first->rest_until_ms ? slot : first;
    }
    *first = (struct quarantine_count){.rows = 0};
    memcpy(first->space, id, sizeof first->space);
    memcpy(first->name, info->name, sizeof first->name);
    return first;
}

static int32_t quarantine_is_late(void *deadline_ms)
{
    return monotonic_ms() > *(const uint64_t *)deadline_ms;
}

/* Returns E_CANCELLED if the count is partial or outdated. */
static meshsync_status quarantine_get(meshsync_space *space, const uint8_t *id,
                                      const meshsync_collection_info *info, uint64_t deadline_ms,
                                      meshsync_rules_status *result)
{
    (void)pthread_mutex_lock(&quarantine_lock);
    struct quarantine_count known = *quarantine_slot(id, info);
    (void)pthread_mutex_unlock(&quarantine_lock);
    const uint64_t begin_ms = monotonic_ms();
    const bool rests =
        begin_ms + QUARANTINE_CREDIT_MS < known.rest_until_ms || begin_ms > deadline_ms;
    result->quarantined = known.rows;
    memcpy(result->basis, known.basis, sizeof known.basis);
    deadline_ms = rests ? 0 : deadline_ms;
    meshsync_set_interrupt(quarantine_is_late, &deadline_ms);
    const meshsync_status status = meshsync_rules_get_status(space, info->name, 1, result, NULL);
    meshsync_set_interrupt(NULL, NULL);
    if (rests && status == MESHSYNC_E_CANCELLED) {
        result->quarantined = known.rows;
    } else if (status == MESHSYNC_E_CANCELLED ||
               (status == MESHSYNC_OK &&
                memcmp(known.basis, result->basis, sizeof known.basis) != 0)) {
        known.rows = result->quarantined;
        known.rest_until_ms = (known.rest_until_ms > begin_ms ? known.rest_until_ms : begin_ms) +
                              (monotonic_ms() - begin_ms) * QUARANTINE_REST_FACTOR;
        memcpy(known.basis, result->basis, sizeof known.basis);
        (void)pthread_mutex_lock(&quarantine_lock);
        *quarantine_slot(id, info) = known;
        (void)pthread_mutex_unlock(&quarantine_lock);
    }
    return status;
}

uint64_t rules_quarantined(meshsync_space *space, const uint8_t *id, uint64_t begin_ms)
{
    meshsync_collection_info info = {.size = sizeof info};
    uint64_t total = 0;
    if (meshsync_collection_find(space, MESHSYNC_RULES_COLLECTION, &info, NULL) != MESHSYNC_OK) {
        return 0;
    }
    for (uint32_t i = 0; meshsync_collection_at(space, i, &info, NULL) == MESHSYNC_OK; i++) {
        meshsync_rules_status result = {.size = sizeof result};
        if (quarantine_get(space, id, &info, begin_ms + QUARANTINE_SCAN_MS_MAX, &result) !=
            MESHSYNC_E_NOT_FOUND) {
            total += result.quarantined;
        }
    }
    return total;
}

static void quarantine_introduce(struct cli_context *ctx, const char *name)
{
    io_text(&ctx->io, "  rules of ");
    print_bytes(ctx, meshsync_bytes_of(name));
}

static bool quarantine_put(struct cli_context *ctx, const char *name,
                           const meshsync_rules_status *result, bool exact, json_t *list)
{
    json_t *one = json_object();
    bool good =
        json_array_append_new(list, one) == 0 && json_put(one, "collection", json_string(name)) &&
        json_put(one, "quarantined", json_of_u64(result->quarantined)) &&
        json_put(one, "exact", json_boolean(exact)) && json_put(one, "warnings", json_array());
    if (!ctx->json && (result->quarantined > 0 || !exact)) {
        quarantine_introduce(ctx, name);
        io_printf(&ctx->io, ": %" PRIu64 " quarantined row%s%s; see 'meshnode quarantine'\n",
                  result->quarantined, plural_s(result->quarantined),
                  exact ? "" : " in a partial or earlier count");
    }
    for (const char *line = result->warnings, *end; good && (end = strchr(line, '\n')) != NULL;
         line = end + 1) {
        const meshsync_bytes text = {(const uint8_t *)line, (size_t)(end - line)};
        good = json_array_append_new(json_object_get(one, "warnings"), json_of_bytes(text)) == 0;
        if (!ctx->json) {
            quarantine_introduce(ctx, name);
            io_printf(&ctx->io, ": %.*s\n", (int)text.len, line);
        }
    }
    return good;
}

bool rules_report(struct cli_context *ctx, meshsync_space *space, const uint8_t *id, json_t *item)
{
    const uint64_t deadline_ms = monotonic_ms() + QUARANTINE_SCAN_MS_MAX;
    meshsync_collection_info info = {.size = sizeof info};
    uint64_t total = 0;
    if (meshsync_collection_find(space, MESHSYNC_RULES_COLLECTION, &info, NULL) != MESHSYNC_OK) {
        return true;
    }
    json_t *list = json_array();
    bool good = json_put(item, "rules", list);
    for (uint32_t i = 0; good && meshsync_collection_at(space, i, &info, NULL) == MESHSYNC_OK;
         i++) {
        meshsync_rules_status result = {.size = sizeof result};
        const meshsync_status status = quarantine_get(space, id, &info, deadline_ms, &result);
        if (status != MESHSYNC_E_NOT_FOUND) {
            total += result.quarantined;
            good = quarantine_put(ctx, info.name, &result, status == MESHSYNC_OK, list);
        }
    }
    return good && json_put(item, "quarantined", json_of_u64(total));
}
