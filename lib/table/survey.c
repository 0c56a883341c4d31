/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys the keys and layouts of a table's rows, and keeps the result up to date. */
#include "table/survey.h"

#include "base/callback_wrappers.h"
#include "base/path_encoding.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/row_encoding.h"

enum {
    SURVEY_PROGRESS_ENTRIES = 65536,
    SURVEY_ENTRIES_PER_EVENT = 4 /* With more events than this allows, a new scan is faster. */
};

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
    view->unfiltered = view->brief = true;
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
    view->brief = false;
    view->now_ms = now_ms;
    msy_scanner_close(&walk);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Adds the values that were written since the table's last survey. Returns false if the feed cannot
 * tell, or if a write may have caused or removed one of the `wanted` findings. */
static bool survey_follow(const meshsync_table *table, struct msy_survey *survey, uint32_t wanted)
{
    const meshsync_feed_options options = {.size = sizeof options, .from = table->survey.cursor};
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
    const struct msy_survey *last = &table->survey;
    struct msy_survey survey = *last;
    survey.revision = table->catalog.revision;
    survey.past = snapshot->past ? snapshot->handle : NULL;
    bool reusable =
        !snapshot->of_txn && msy_history_last_lsn(snapshot->txn, &survey.lsn) == MESHSYNC_OK &&
        msy_feed_end(snapshot->txn, snapshot->view.space, &survey.cursor) == MESHSYNC_OK;
    const bool known = reusable && last->lsn != 0 && last->lsn <= survey.lsn &&
                       last->revision == survey.revision && last->past == survey.past &&
                       (snapshot->past || survey_follow(table, &survey, *findings));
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
        table->survey = survey;
    }
    *findings &= survey.findings;
    return MESHSYNC_OK;
}
