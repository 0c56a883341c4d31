/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys the keys and layouts of a table's rows, and keeps the result up to date. */
#include "table/survey.h"

#include <meshsync/watch.h>

#include "base/callback_wrappers.h"
#include "base/path_encoding.h"
#include "secure/crypto.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/row_encoding.h"

enum {
    SURVEY_KEPT_MAX = 128,
    SURVEY_PROGRESS_ENTRIES = 65536,
    SURVEY_ENTRIES_PER_EVENT = 4 /* With more events than this allows, a new scan is faster. */
};

/* The survey of a whole table. It includes hidden values, which can appear without a write. */
struct msy_survey {
    uint8_t subject[16]; /* A hash of the space, the table, its columns and any earlier version. */
    uint64_t lsn;        /* The last change of the snapshot, or 0 if there was no survey. */
    uint64_t entries;
    meshsync_cursor cursor;
    uint32_t findings;
};

/* The surveys that the table handles of a node share. The node's lock guards them. */
struct survey_cache {
    struct msy_owned owned; /* Must be the first member. */
    struct msy_alloc *alloc;
    struct msy_survey kept[SURVEY_KEPT_MAX]; /* The most recent one comes first. */
};

static void survey_cache_release(struct msy_owned *owned)
{
    struct survey_cache *cache = (struct survey_cache *)(void *)owned;
    msy_free(cache->alloc, cache, sizeof *cache);
}

/* Returns NULL without memory. If two threads each add a cache, the older one stays unused. */
static struct survey_cache *survey_cache_of(meshsync_node *node)
{
    (void)pthread_mutex_lock(&node->lock);
    struct msy_owned *owned = node->owned;
    while (owned != NULL && owned->release != survey_cache_release) {
        owned = owned->next;
    }
    (void)pthread_mutex_unlock(&node->lock);
    if (owned != NULL) {
        return (struct survey_cache *)(void *)owned;
    }
    struct survey_cache *cache = (struct survey_cache *)msy_new(&node->alloc, sizeof *cache);
    if (cache != NULL) {
        cache->alloc = &node->alloc;
        cache->owned.release = survey_cache_release;
        msy_node_own(node, &cache->owned);
    }
    return cache;
}

/* Returns the position of the survey with the same subject, or SURVEY_KEPT_MAX. */
static size_t survey_find(const struct survey_cache *cache, const struct msy_survey *survey)
{
    size_t at = 0;
    while (at < SURVEY_KEPT_MAX &&
           memcmp(cache->kept[at].subject, survey->subject, sizeof survey->subject) != 0) {
        at++;
    }
    return at;
}

static struct msy_survey survey_recall(const struct survey_cache *cache,
                                       const meshsync_table *table,
                                       const meshsync_snapshot *snapshot)
{
    struct msy_survey survey = {.lsn = 0};
    const uintptr_t source = (uintptr_t)(snapshot->past ? snapshot->handle : table->space->handle);
    const meshsync_bytes parts[] = {msy_bytes(&source, sizeof source), /* It is never reused. */
                                    msy_bytes(table->name, strlen(table->name) + 1),
                                    msy_buf_bytes(&table->catalog.description)};
    msy_hash(survey.subject, sizeof survey.subject, parts, sizeof parts / sizeof *parts);
    (void)pthread_mutex_lock(&table->space->node->lock);
    const size_t at = survey_find(cache, &survey);
    survey = at < SURVEY_KEPT_MAX ? cache->kept[at] : survey;
    (void)pthread_mutex_unlock(&table->space->node->lock);
    return survey;
}

static void survey_keep(struct survey_cache *cache, meshsync_node *node,
                        const struct msy_survey *survey)
{
    (void)pthread_mutex_lock(&node->lock);
    const size_t at = survey_find(cache, survey);
    memmove(cache->kept + 1, cache->kept, (at < SURVEY_KEPT_MAX ? at : at - 1) * sizeof *survey);
    cache->kept[0] = *survey;
    (void)pthread_mutex_unlock(&node->lock);
}

static uint32_t survey_value(const struct msy_catalog *catalog, meshsync_bytes path,
                             const meshsync_value *value)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes part;
    bool listed = false;
    const bool text = msy_path_next(&path, scratch, &part) &&
                      (part.len == 0 || (part.data[0] != MSY_KEY_MARK && msy_utf8_valid(part)));
    if (path.len > 0) {
        listed = msy_path_next(&path, scratch, &part) &&
                 msy_name_index_find(&catalog->index, part) != MSY_NAME_ABSENT;
    } else if (value == NULL) { /* The marker of a row that is stored by column. */
        listed = true;
    } else if (msy_row_open(value, id, &part)) {
        struct msy_cached_layout *cached = msy_layout_cache_find(&catalog->layouts, id);
        if (cached != NULL && cached->mapped != catalog->builds) {
            msy_row_map_layout(catalog, cached);
        }
        listed = cached != NULL && cached->extras == 0;
    }
    return (text ? 0u : MSY_SURVEY_BYTE_KEYS) | (listed ? 0u : MSY_SURVEY_MEMBERS);
}

static meshsync_status survey_entry(const struct msy_catalog *catalog, struct msy_view *view,
                                    const meshsync_entry *entry, uint32_t *findings,
                                    meshsync_error *error)
{
    *findings |= survey_value(catalog, entry->key, entry->kind == 3 ? NULL : &entry->value);
    for (uint32_t i = 0; entry->siblings_count > 1 && i < entry->siblings_count; i++) {
        meshsync_sibling sibling;
        const meshsync_status status = msy_view_sibling(view, i, &sibling, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        *findings |= MSY_SURVEY_CONFLICTS | survey_value(catalog, entry->key, &sibling.value);
    }
    return MESHSYNC_OK;
}

static meshsync_status survey_scan(const meshsync_table *table, struct msy_view *view,
                                   const meshsync_arrow_options *options, struct msy_survey *survey,
                                   meshsync_error *error)
{
    meshsync_scan_options range = *options->range;
    struct msy_scanner walk;
    meshsync_entry entry;
    range.deep = 1;
    meshsync_status status =
        msy_scanner_open(&walk, view, msy_key_name(table->name), &range, error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const bool unfiltered = view->unfiltered;
    const uint64_t now_ms = view->now_ms;
    const uint32_t mark = msy_store_mark(view->txn);
    view->unfiltered = view->brief = view->fleeting = true;
    view->now_ms = 0;
    while (status == MESHSYNC_OK &&
           (status = msy_scanner_next(&walk, &entry, error)) == MESHSYNC_OK) {
        status = survey_entry(&table->catalog, view, &entry, &survey->findings, error);
        msy_store_release(view->txn, mark);
        if (++survey->entries % SURVEY_PROGRESS_ENTRIES == 0 && options->progress != NULL &&
            msy_call_rows(options->progress, options->user, 0) != 0) {
            status = msy_fail(error, MESHSYNC_E_CANCELLED, "the read was cancelled");
        }
    }
    view->unfiltered = unfiltered;
    view->fleeting = false;
    view->brief = false;
    view->now_ms = now_ms;
    msy_scanner_close(&walk);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Adds the values that were written since the table's last survey. Returns false if the feed cannot
 * tell, or if a write may have caused or removed one of the `wanted` findings. */
static bool survey_follow(const meshsync_table *table, meshsync_cursor from,
                          struct msy_survey *survey, uint32_t wanted)
{
    const meshsync_feed_options options = {
        .size = sizeof options, .from = from, .rules = MESHSYNC_RULES_IGNORE};
    meshsync_feed *feed = NULL;
    meshsync_event event = {.size = sizeof event};
    meshsync_status status =
        meshsync_feed_open((meshsync_space *)table->space->handle, &options, &feed, NULL);
    for (uint64_t left = survey->entries / SURVEY_ENTRIES_PER_EVENT + 1;
         status == MESHSYNC_OK && left > 0; left--) {
        status = meshsync_feed_next(feed, 0, &event, NULL);
        if (status != MESHSYNC_OK || event.type == MESHSYNC_EVENT_OVERFLOW) {
            break;
        }
        if (event.collection == NULL || strcmp(event.collection, table->name) != 0) {
            continue;
        }
        if (event.type != MESHSYNC_EVENT_DELETE && event.type != MESHSYNC_EVENT_CLEAR) {
            survey->findings |=
                MSY_SURVEY_CONFLICTS |
                survey_value(&table->catalog, event.key,
                             event.type == MESHSYNC_EVENT_TOUCH ? NULL : &event.value);
        }
        if ((survey->findings & wanted) != 0) {
            break;
        }
    }
    meshsync_feed_close(feed);
    return status == MESHSYNC_E_TIMEOUT;
}

meshsync_status msy_survey(meshsync_table *table, meshsync_snapshot *snapshot,
                           const meshsync_arrow_options *options, uint32_t *findings,
                           meshsync_error *error)
{
    const meshsync_scan_options *range = options->range;
    struct survey_cache *cache = survey_cache_of(table->space->node);
    if (cache == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const struct msy_survey last = survey_recall(cache, table, snapshot);
    struct msy_survey survey = last;
    bool reusable =
        !snapshot->of_txn && msy_history_last_lsn(snapshot->txn, &survey.lsn) == MESHSYNC_OK &&
        msy_feed_end(snapshot->txn, snapshot->view.space, &survey.cursor) == MESHSYNC_OK;
    const bool known = reusable && last.lsn != 0 && last.lsn <= survey.lsn &&
                       (snapshot->past || survey_follow(table, last.cursor, &survey, *findings));
    if (!known && range->limit != 0) {
        return MESHSYNC_OK; /* Only a read can tell where the range ends. */
    }
    if (!known) {
        survey.entries = survey.findings = 0;
        const meshsync_status status = survey_scan(table, &snapshot->view, options, &survey, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        reusable = reusable && range->prefix.len + range->from.len + range->until.len == 0;
    }
    if (reusable) {
        survey_keep(cache, table->space->node, &survey);
    }
    *findings &= survey.findings;
    return MESHSYNC_OK;
}

struct msy_survey_progress msy_survey_progress(const meshsync_table *table, meshsync_bytes topic,
                                               const struct msy_survey_progress *now)
{
    meshsync_node *node = table->space->node;
    struct survey_cache *cache = survey_cache_of(node);
    struct msy_survey mark = {.lsn = 0};
    const uintptr_t space = (uintptr_t)table->space->handle;
    const meshsync_bytes parts[] = {msy_bytes(&space, sizeof space),
                                    msy_bytes(table->name, strlen(table->name) + 1), topic};
    if (cache == NULL) {
        return (struct msy_survey_progress){0, 0};
    }
    msy_hash(mark.subject, sizeof mark.subject, parts, sizeof parts / sizeof *parts);
    (void)pthread_mutex_lock(&node->lock);
    const size_t at = survey_find(cache, &mark);
    mark = at < SURVEY_KEPT_MAX ? cache->kept[at] : mark;
    (void)pthread_mutex_unlock(&node->lock);
    const struct msy_survey_progress before = {mark.lsn, mark.entries};
    if (now != NULL) {
        mark.lsn = now->read;
        mark.entries = now->noted;
        survey_keep(cache, node, &mark);
    }
    return before;
}

void msy_survey_warn(const meshsync_table *table, const char *column, const char *problem)
{
    meshsync_node *node = table->space->node;
    const struct msy_survey_progress warned = {.read = 1};
    if (msy_survey_progress(table, msy_key_name(problem), &warned).read == 0) {
        char shown[48];
        msy_text_escape(column != NULL ? column : "", shown, sizeof shown);
        msy_log_write(&node->log, MSY_LOG_WARN, "api", "%s%s%stable \"%s\" %s",
                      column != NULL ? "column \"" : "", shown, column != NULL ? "\" of " : "",
                      table->name, problem);
    }
}
