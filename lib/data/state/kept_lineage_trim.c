/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the lineage records of deleted tags that a compaction frees. */
#include "state/kept_lineage.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "state/state.h"

static void kept_lift(uint64_t *position, uint64_t to)
{
    *position = to > *position ? to : *position;
}

struct kept_write {
    meshsync_bytes name;
    uint64_t position;
    size_t commit;
};

struct kept_trim {
    struct msy_kept *kept;
    struct msy_buf writes; /* By collection, and then newest first. */
    struct msy_buf held;   /* Of size_t: the commits that must stay, in the order of discovery. */
    struct msy_lineage_storage lineage;
};

static int kept_write_order(const void *left, const void *right)
{
    const struct kept_write *a = left;
    const struct kept_write *b = right;
    const int order = msy_bytes_compare(a->name, b->name);
    return order != 0 ? order : (a->position < b->position) - (a->position > b->position);
}

static meshsync_status kept_index_writes(struct kept_trim *trim)
{
    const struct msy_kept_commit *commits = (void *)trim->kept->commits.data;
    struct msy_kept_record *records = (void *)trim->kept->records.data;
    const size_t start = msy_buf_begin(&trim->writes);
    for (size_t i = 0; i < trim->kept->commits.len / sizeof *commits; i++) {
        struct kept_write write = {.position = commits[i].position, .commit = i};
        meshsync_bytes names = {NULL, 0};
        meshsync_bytes meta;
        kept_lift(&records[commits[i].record].position, write.position);
        (void)msy_kept_run(msy_buf_bytes(&trim->kept->runs), commits[i].run, &names, &meta);
        for (size_t at = 0; at < names.len; at += write.name.len + 1) {
            write.name = msy_key_name((const char *)names.data + at);
            (void)msy_buf_append(&trim->writes, &write, sizeof write);
        }
    }
    if (trim->writes.len > 0) {
        qsort(trim->writes.data, trim->writes.len / sizeof(struct kept_write),
              sizeof(struct kept_write), kept_write_order);
    }
    return msy_buf_end(&trim->writes, start);
}

static uint32_t kept_find_write(const struct kept_trim *trim, meshsync_bytes name,
                                uint64_t position)
{
    const struct kept_write key = {.name = name, .position = position};
    uint32_t at = 0;
    (void)msy_array_find(trim->writes.data, (uint32_t)(trim->writes.len / sizeof key), sizeof key,
                         &key, kept_write_order, &at);
    return at;
}

static void kept_hold(struct kept_trim *trim, size_t commit)
{
    struct msy_kept_commit *commits = (void *)trim->kept->commits.data;
    if (!commits[commit].is_held) {
        commits[commit].is_held = true;
        (void)msy_buf_append(&trim->held, &commit, sizeof commit);
    }
}

/* Holds a collection's newest commit up to a position. */
static void kept_hold_newest(struct kept_trim *trim, meshsync_bytes name, uint64_t position)
{
    const struct kept_write *writes = (void *)trim->writes.data;
    const uint32_t at = kept_find_write(trim, name, position);
    if (at < trim->writes.len / sizeof *writes && msy_bytes_compare(writes[at].name, name) == 0) {
        kept_hold(trim, writes[at].commit);
    }
}

/* Holds the records in which a tag ends, and its newest commit of each collection. */
static void kept_hold_tag(struct kept_trim *trim, struct msy_decision_list tips)
{
    const struct msy_kept_commit *commits = (void *)trim->kept->commits.data;
    const uint32_t count = (uint32_t)(trim->kept->commits.len / sizeof *commits);
    const struct kept_write *writes = (void *)trim->writes.data;
    struct msy_kept_record *records = (void *)trim->kept->records.data;
    struct msy_tip tip;
    uint64_t position = 0;
    while (msy_decision_next_tip(&tips, &tip)) {
        const struct msy_kept_key key = {tip.actor, tip.seq};
        uint32_t at = 0;
        if (!msy_array_find(commits, count, sizeof *commits, &key, msy_kept_key_order, &at)) {
            at = at > 0 ? at - 1 : count;
        }
        if (at < count && msy_actor_equal(&commits[at].key.actor, &key.actor)) {
            records[commits[at].record].is_held = true;
            kept_lift(&position, commits[at].position);
        }
    }
    /* No commit has the position 0, so that search finds the next collection. */
    for (size_t i = 0; i < trim->writes.len / sizeof *writes;
         i = kept_find_write(trim, writes[i].name, 0)) {
        kept_hold_newest(trim, writes[i].name, position);
        kept_hold(trim, writes[i].commit);
    }
}

/* Nodes may name the space differently, so this tries every collection that the text can mean. */
static meshsync_status kept_hold_input(struct kept_trim *trim, const char *text, uint64_t position)
{
    const char *version = strrchr(text, '@');
    const char *slash = strchr(text, '/');
    struct msy_location found = {.count = 0};
    const meshsync_status status = version != NULL
                                       ? msy_kept_locate(trim->kept, version + 1, &found, NULL)
                                       : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_OK && found.at.named <= position && found.at.last < position) {
        position = found.at.last;
    }
    for (const char *end = text; *end != '\0';) {
        end += 1 + strcspn(end + 1, "/@");
        kept_hold_newest(trim, msy_bytes(text, (size_t)(end - text)), position);
        if (slash != NULL && end > slash) {
            kept_hold_newest(trim, msy_bytes(slash + 1, (size_t)(end - slash - 1)), position);
        }
    }
    /* Any other failure means an unknown version. */
    return status == MESHSYNC_E_NO_MEMORY || status == MESHSYNC_E_IO ? status : MESHSYNC_OK;
}

static meshsync_status kept_hold_all(struct kept_trim *trim)
{
    struct msy_kept *kept = trim->kept;
    const struct msy_kept_commit *commits = (void *)kept->commits.data;
    struct msy_kept_record *records = (void *)kept->records.data;
    struct msy_tag tag = {.lsn = 0};
    uint8_t id[MSY_TAG_ID_BYTES];
    const uint32_t mark = msy_store_mark(kept->txn);
    const size_t start = msy_buf_begin(&trim->held);
    meshsync_status status = MESHSYNC_OK;
    while ((status = msy_tag_next_version(kept->txn, kept->space, &tag, id)) == MESHSYNC_OK) {
        kept_hold_tag(trim, tag.tips);
        msy_store_release(kept->txn, mark);
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    for (size_t i = 0; i < kept->commits.len / sizeof *commits; i++) {
        if (records[commits[i].record].is_held) {
            kept_hold(trim, i);
        }
    }
    size_t depth = 0;
    size_t level_end = trim->held.len / sizeof depth;
    for (size_t i = 0; i < trim->held.len / sizeof i && status == MESHSYNC_OK; i++) {
        if (i == level_end && ++depth > MSY_KEPT_DEPTH_MAX) {
            break;
        }
        level_end = i == level_end ? trim->held.len / sizeof i : level_end;
        const size_t *held = (void *)trim->held.data;
        const struct msy_kept_commit *commit = &commits[held[i]];
        meshsync_lineage lineage = {.size = sizeof lineage};
        meshsync_bytes names;
        meshsync_bytes meta = {NULL, 0};
        records[commit->record].is_held = true;
        (void)msy_kept_run(msy_buf_bytes(&kept->runs), commit->run, &names, &meta);
        status = msy_lineage_read(&trim->lineage, meta, &lineage);
        for (size_t k = 0; status == MESHSYNC_OK && k < lineage.inputs_count; k++) {
            msy_store_release(kept->txn, mark);
            status = kept_hold_input(trim, lineage.inputs[k], commit->position - 1);
        }
    }
    return status == MESHSYNC_OK ? msy_buf_end(&trim->held, start) : status;
}

static size_t kept_spare_after(const struct msy_kept *kept, uint64_t position)
{
    const struct msy_kept_record *records = (void *)kept->records.data;
    size_t count = 0;
    for (size_t i = 0; i < kept->records.len / sizeof *records; i++) {
        count += records[i].is_needed && !records[i].is_held && records[i].position > position;
    }
    return count;
}

/* Frees the oldest spare records, and an earlier gap record, whose position is 0. */
static meshsync_status kept_free_oldest(struct msy_kept *kept, struct msy_buf *gaps)
{
    const struct msy_kept_span *spans = (void *)kept->spans.data;
    const size_t count = kept->spans.len / sizeof *spans;
    struct msy_kept_record *records = (void *)kept->records.data;
    uint64_t until = 0;
    uint64_t last = 0;
    for (uint64_t high = UINT64_MAX; until < high;) {
        const uint64_t middle = until + (high - until) / 2;
        if (kept_spare_after(kept, middle) > MSY_KEPT_SPARE_MAX) {
            until = middle + 1;
        } else {
            high = middle;
        }
    }
    const size_t start = msy_buf_begin(gaps);
    for (size_t i = 0; i < count && until > 0; i++) {
        struct msy_kept_record *record = &records[spans[i].record];
        if (!record->is_held && record->position <= until) {
            record->is_needed = false;
            kept_lift(&last, spans[i].last);
        }
        if (last > 0 && (i + 1 == count ||
                         !msy_actor_equal(&spans[i].after.actor, &spans[i + 1].after.actor))) {
            uint8_t span[MSY_KEPT_SPAN_BYTES] = {0};
            memcpy(span, &spans[i].after.actor, sizeof spans[i].after.actor);
            msy_put_be64(span + 24, last);
            (void)msy_buf_append(gaps, span, sizeof span);
            last = 0;
        }
    }
    return msy_buf_end(gaps, start);
}

meshsync_status msy_kept_trim(struct msy_kept *kept, struct msy_buf *array)
{
    struct kept_trim trim = {.kept = kept};
    struct msy_buf gaps;
    msy_buf_init(&gaps, array->alloc, INT32_MAX);
    trim.writes = trim.held = gaps;
    msy_lineage_init(&trim.lineage, array->alloc);
    meshsync_status status = msy_kept_arrange(kept);
    status = status == MESHSYNC_OK ? kept_index_writes(&trim) : status;
    status = status == MESHSYNC_OK ? kept_hold_all(&trim) : status;
    status = status == MESHSYNC_OK ? kept_free_oldest(kept, &gaps) : status;
    if (status == MESHSYNC_OK && gaps.len > 0) {
        const meshsync_bytes none = msy_key_name("");
        status = msy_kept_encode(
            &(struct msy_kept_parts){msy_buf_bytes(&gaps), none, none, none, none}, array);
    }
    msy_lineage_fini(&trim.lineage);
    msy_buf_fini(&trim.writes);
    msy_buf_fini(&trim.held);
    msy_buf_fini(&gaps);
    return status;
}
