/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the last summary with this node's versions, has the chapters revised that differ, and
 * replaces the root. An ordinary push revises only the last chapter. */
#include <stdio.h>
#include <stdlib.h>

#include "storage/pack_index.h"
#include "workcopy/report.h"
#include "workcopy/summary_chapter.h"

enum {
    /* A renewal stops adding earlier versions after this many files, so that no push is slow. */
    SUMMARY_BACKFILL_FILES = 20000,
    SUMMARY_VERSION_FILES = 200,  /* What the upload of a version counts for. */
    SUMMARY_HEADS_MAX = 4,        /* These are added like the pushed version. */
    SUMMARY_LISTED_OBJECTS = 128, /* What a push lists on average, to find lost objects. */
    SUMMARY_ROOTS_MAX = 4         /* The old roots that are tried. */
};

enum summary_state { SUMMARY_MISSING, SUMMARY_PLACED, SUMMARY_OMITTED };

/* A version that is not pruned, or else a tag or an alias. */
struct summary_row {
    char id[MSY_WC_ID_BYTES]; /* Empty for a name that does not lead to an id by itself. */
    char collection[MSY_WC_COLLECTION_BYTES]; /* Of a version. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];
    struct msy_wc_summary_name name;
    enum summary_state state;
    bool is_wanted;
    bool has_main; /* "main" is the version or one of its ancestors. */
};

struct summary_writer {
    struct msy_wc_call *call;
    struct msy_packs *packs;
    struct msy_summary_basis basis;
    struct msy_summary_objects *objects;
    struct msy_summary_root root; /* The old one. */
    struct msy_wc_summary old, new;
    struct msy_wc_chapters chapters;
    struct msy_wc_version version;
    const char *pushed;
    bool adds_all, repairs;
    bool is_own;   /* This device has signed the old root. */
    bool is_true;  /* The old listings still describe their versions. */
    uint32_t from; /* The first old chapter to revise. At 0, all unused objects are deleted. */
    struct msy_buf versions, tags; /* Both have struct summary_row. */
    struct msy_buf paths;          /* It has struct msy_wc_summary_path. */
    struct msy_buf heads, names, head, body;
    char selected[MSY_WC_COLLECTION_BYTES]; /* The call's collection, which is put aside. */
};

/* ---- Rows ---- */

static size_t summary_rows(const struct msy_buf *list, struct summary_row **rows)
{
    *rows = (void *)list->data;
    return list->len / sizeof **rows;
}

static size_t summary_paths(const struct summary_writer *writer,
                            const struct msy_wc_summary_path **paths)
{
    *paths = (const void *)writer->paths.data;
    return writer->paths.len / sizeof **paths;
}

static void summary_sort(struct msy_buf *list, size_t size,
                         int (*order)(const void *, const void *))
{
    if (list->len > 0) {
        qsort(list->data, list->len / size, size, order);
    }
}

static void *summary_search(const void *key, meshsync_bytes list, size_t size,
                            int (*order)(const void *, const void *))
{
    return list.len > 0 ? bsearch(key, list.data, list.len / size, size, order) : NULL;
}

/* Either may be an id, or a row, which starts with one. */
static int summary_by_id(const void *a, const void *b)
{
    return strcmp(a, b);
}

static int summary_by_digest(const void *a, const void *b)
{
    const struct summary_row *left = a, *right = b;
    return memcmp(left->digest, right->digest, sizeof left->digest);
}

/* The wanted versions come first, and then the deepest. */
static int summary_by_need(const void *a, const void *b)
{
    const struct summary_row *left = a, *right = b;
    return left->is_wanted != right->is_wanted
               ? right->is_wanted - left->is_wanted
               : memcmp(right->name.depth, left->name.depth, sizeof left->name.depth);
}

static int summary_by_key(const void *a, const void *b)
{
    return memcmp(a, b, offsetof(struct msy_wc_summary_name, slot));
}

static int summary_by_pack(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct msy_wc_summary_pack));
}

/* The versions must be sorted by their ids. Returns NULL for a pruned or unknown one. */
static struct summary_row *summary_row(const struct summary_writer *writer, const char *id)
{
    return summary_search(id, msy_buf_bytes(&writer->versions), sizeof(struct summary_row),
                          summary_by_id);
}

static void summary_place(struct summary_row *row, uint32_t chapter, uint32_t index)
{
    row->state = SUMMARY_PLACED;
    row->name.slot = (uint8_t)index;
    msy_put_be32(row->name.chapter, chapter);
}

/* Takes over a version's place from the old root. The rest always comes from this node, so that no
 * forgery of another member gets this device's signature. */
static meshsync_status summary_recall(struct summary_writer *writer, struct summary_row *row)
{
    const struct msy_wc_summary *old = &writer->old;
    const struct msy_wc_summary_name *name =
        summary_search(&row->name, msy_bytes(old->names, old->names_count * sizeof *name),
                       sizeof *name, summary_by_key);
    if (name != NULL && writer->is_true) {
        row->name = *name;
        row->name.slot %= MSY_WC_CHAPTER_VERSIONS_MAX;
        row->state = (name->slot & MSY_WC_SUMMARY_OMITTED) != 0 ? SUMMARY_OMITTED : SUMMARY_PLACED;
        if (writer->is_own) {
            return MESHSYNC_OK;
        }
    }
    const meshsync_status status = msy_wc_version_get(writer->call, row->id, &writer->version);
    if (status != MESHSYNC_OK) {
        row->state = SUMMARY_OMITTED;
        return msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
    }
    msy_put_be32(row->name.depth, (uint32_t)msy_files_min(writer->version.depth, UINT32_MAX));
    msy_wc_summary_check_of(&writer->version.ref, row->name.check);
    return MESHSYNC_OK;
}

static meshsync_status summary_read_tags(struct summary_writer *writer)
{
    struct msy_wc_call *call = writer->call;
    struct msy_wc_tag tag = {.name = ""}, target;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_wc_tag_get(call, tag.name, MSY_WC_NEXT, &tag)) == MESHSYNC_OK) {
        struct summary_row row = {.name = msy_wc_summary_name_of(tag.name)};
        if (msy_wc_is_id(msy_key_name(tag.name))) {
            memcpy(row.id, tag.name, sizeof row.id);
            memcpy(row.collection, tag.scope, sizeof row.collection);
            memcpy(row.digest, tag.digest, sizeof row.digest);
            status = tag.is_ambiguous ? MESHSYNC_OK : summary_recall(writer, &row);
            if (status == MESHSYNC_OK && !tag.is_ambiguous) {
                status = msy_buf_append(&writer->versions, &row, sizeof row);
            }
        } else if (!msy_wc_summary_is_main(&writer->paths, tag.name)) {
            if (msy_wc_tag_get(call, tag.name, MSY_WC_TARGET, &target) != MESHSYNC_OK) {
                row.state = SUMMARY_OMITTED;
            } else if (msy_wc_is_id(msy_key_name(target.name))) {
                memcpy(row.id, target.name, sizeof row.id);
            }
            memcpy(row.digest, target.digest, sizeof row.digest);
            status = msy_buf_append(&writer->tags, &row, sizeof row);
        }
        status = status == MESHSYNC_OK ? msy_wc_tick(call) : status;
    }
    summary_sort(&writer->versions, sizeof(struct summary_row), summary_by_id);
    return msy_files_ended(status);
}

/* ---- The old summary ---- */

/* The chapters of a device without the right could keep jobs from the summary. */
static meshsync_status summary_read_old(struct summary_writer *writer)
{
    struct msy_summary_objects *objects = writer->objects;
    const struct msy_summary_frame *frame = &writer->root.frame;
    struct msy_wc_summary *old = &writer->old;
    meshsync_status status = MESHSYNC_E_END;
    for (uint32_t i = objects->current != 0 ? 0 : 1;
         i < objects->roots.end && i <= SUMMARY_ROOTS_MAX && status != MESHSYNC_OK; i++) {
        status = msy_summary_root_open(objects, i == 0 ? objects->current : i, true, &writer->root);
        status = status == MESHSYNC_OK ? msy_summary_root_check_signer(&writer->root) : status;
        status =
            status == MESHSYNC_OK ? msy_wc_summary_decode(frame->head, frame->body, old) : status;
        if (status != MESHSYNC_OK) {
            msy_summary_root_fini(&writer->root);
        }
        if (msy_packs_is_outage(status) && status != MESHSYNC_E_REFUSED) {
            return status;
        }
    }
    writer->is_own =
        status == MESHSYNC_OK &&
        memcmp(frame->signer, writer->packs->storage->space->node->id, MESHSYNC_NODE_ID_BYTES) == 0;
    /* After an erasure or an exclusion, a version may lack some of its files. */
    writer->is_true = status == MESHSYNC_OK && old->erasures == writer->basis.erasures &&
                      (old->access == writer->basis.access || !writer->basis.has_excluded);
    return MESHSYNC_OK;
}

/* A root follows the envelopes of its heads, whose records only an erasure or an exclusion removes.
 * It is the last trace of those versions if the log has lost them. */
static meshsync_status summary_check_old(struct summary_writer *writer)
{
    const struct msy_wc_summary *old = &writer->old;
    const bool may_be_removed = old->erasures < writer->basis.erasures ||
                                (old->access != writer->basis.access && writer->basis.has_excluded);
    return may_be_removed ? MESHSYNC_OK
                          : msy_wc_summary_check_heads(writer->call, old, &writer->version);
}

static uint64_t summary_stamp(const struct msy_pack *object)
{
    return msy_get_be64(object->id + MSY_STORAGE_KEY_ID_BYTES) ^ object->bytes ^
           (object->is_archived ? UINT64_C(1) << 63 : 0);
}

static meshsync_status summary_list_objects(struct summary_writer *writer)
{
    struct msy_pack_table *table = &writer->objects->pieces;
    const meshsync_status status = msy_summary_list(writer->objects, table);
    uint64_t sum = 0;
    for (uint32_t i = 1; i < table->end; i++) {
        sum += summary_stamp(&table->items[i]);
    }
    writer->from = sum == writer->old.objects_sum ? writer->from : 0;
    for (uint32_t i = 1; i < table->end; i++) {
        table->items[i].is_chosen = writer->from == 0;
    }
    writer->chapters.is_listed = true;
    return status;
}

/* Sets `from` by the versions that were added or removed. Returns false if there are none. */
static bool summary_compare_versions(struct summary_writer *writer)
{
    const struct msy_wc_summary *old = &writer->old;
    struct summary_row *rows = NULL;
    uint64_t had = 0, kept = 0;
    bool has_missing = false;
    for (uint32_t i = 0; i < old->chapters_count; i++) {
        had += (uint64_t)__builtin_popcount(msy_get_be32(old->chapters[i].users));
    }
    for (size_t i = summary_rows(&writer->versions, &rows); i-- > 0;) {
        kept += rows[i].state == SUMMARY_PLACED;
        has_missing |= rows[i].state == SUMMARY_MISSING;
    }
    writer->from = kept != had || had == 0 ? 0 : old->chapters_count - has_missing;
    return has_missing || kept != had;
}

/* Goes back to the first chapter that names a pack which a merge or a prune has deleted. */
static void summary_compare_packs(struct summary_writer *writer)
{
    const struct msy_pack_table *table = &writer->packs->packs;
    for (uint32_t i = 0; i < writer->old.packs_count; i++) {
        const struct msy_wc_summary_pack *pack = &writer->old.packs[i];
        const uint32_t number = msy_packs_find(table, pack->id);
        if (number == 0 || !table->items[number].is_listed) {
            writer->from = (uint32_t)msy_files_min(writer->from, msy_get_be32(pack->chapter));
        }
    }
}

/* A session that has not listed the packs has not changed them, and reads them only if it must. */
static meshsync_status summary_plan(struct summary_writer *writer)
{
    struct msy_packs *packs = writer->packs;
    const bool has_changed = summary_compare_versions(writer);
    meshsync_status status =
        has_changed && packs->packs.end == 1 ? msy_packs_refresh(packs) : MESHSYNC_OK;
    if (has_changed || packs->packs.end > 1) {
        summary_compare_packs(writer);
    }
    /* The log's fingerprint serves as a random number. Two roots show a simultaneous renewal. */
    if (status == MESHSYNC_OK &&
        (writer->from == 0 || writer->objects->current != 0 || writer->objects->roots.end > 2 ||
         writer->basis.log % (1 + writer->old.objects_count / SUMMARY_LISTED_OBJECTS) == 0)) {
        status = summary_list_objects(writer);
    }
    if (status == MESHSYNC_OK && writer->from == 0 && !has_changed && packs->packs.end == 1) {
        status = msy_packs_refresh(packs);
    }
    writer->new.extents = packs->packs.end == 1 ? writer->old.extents : 0;
    for (uint32_t i = 1; i < packs->packs.end; i++) {
        writer->new.extents += packs->packs.items[i].is_listed ? packs->packs.items[i].count : 0;
    }
    return status;
}

/* Takes over the chapters before `from`. The versions of the others are missing for now. */
static meshsync_status summary_carry(struct summary_writer *writer)
{
    const struct msy_wc_summary *old = &writer->old;
    struct msy_wc_chapters *out = &writer->chapters;
    struct summary_row *rows = NULL;
    for (size_t i = summary_rows(&writer->versions, &rows); i-- > 0;) {
        if (rows[i].state == SUMMARY_PLACED && msy_get_be32(rows[i].name.chapter) >= writer->from) {
            rows[i].state = SUMMARY_MISSING;
        }
    }
    meshsync_status status =
        msy_buf_append(&out->closed, old->chapters, writer->from * sizeof *old->chapters);
    for (uint32_t i = 0; i < old->packs_count && status == MESHSYNC_OK; i++) {
        if (msy_get_be32(old->packs[i].chapter) < writer->from) {
            status = msy_buf_append(&out->packs, &old->packs[i], sizeof *old->packs);
        }
    }
    return status;
}

/* The versions of an unreadable chapter stay missing, and are added again like new ones. */
static meshsync_status summary_revise(struct summary_writer *writer,
                                      const struct msy_wc_summary_piece *piece)
{
    struct summary_row *rows[MSY_WC_CHAPTER_VERSIONS_MAX] = {NULL};
    struct msy_wc_chapters *out = &writer->chapters;
    struct msy_wc_chapter chapter;
    uint64_t files_min = UINT64_MAX;
    uint32_t kept = 0, number = 0;
    meshsync_status status = msy_wc_chapter_get(writer->objects, piece, &writer->body, &chapter);
    if (status != MESHSYNC_OK) {
        number = msy_packs_find(&writer->objects->pieces, piece->id);
        if (number != 0 && status != MESHSYNC_E_NOT_FOUND) {
            writer->objects->pieces.items[number].is_chosen = true;
        }
        return msy_packs_is_outage(status) ? status : MESHSYNC_OK;
    }
    status = msy_wc_chapters_offer(out, piece, &number);
    if (number != 0) {
        writer->objects->pieces.items[number].is_chosen = true;
    }
    for (uint32_t i = 0; i < chapter.count && writer->is_true; i++) {
        if (msy_wc_summary_version_decode(chapter.versions[i], &writer->version) == MESHSYNC_OK &&
            (rows[i] = summary_row(writer, writer->version.ref.name)) != NULL) {
            kept |= UINT32_C(1) << i;
            files_min = msy_files_min(files_min, writer->version.files);
        }
    }
    status =
        status == MESHSYNC_OK ? msy_wc_chapters_reopen(out, &chapter, files_min, &kept) : status;
    for (uint32_t i = 0, index = 0; i < chapter.count; i++) {
        if ((kept >> i & 1) != 0) {
            summary_place(rows[i], msy_wc_chapters_closed(out), index++);
        }
    }
    return status;
}

/* ---- The new summary ---- */

/* Offers the pieces of a version's first parent for reuse, if its chapter was not revised. That is
 * usual in a project, where versions of other paths follow it. */
static meshsync_status summary_offer_parent(struct summary_writer *writer, const char *id)
{
    meshsync_status status = msy_wc_version_get(writer->call, id, &writer->version);
    const struct summary_row *parent =
        status == MESHSYNC_OK ? summary_row(writer, writer->version.parents[0]) : NULL;
    struct msy_wc_chapter chapter;
    uint32_t number = 0;
    if (parent == NULL || parent->state != SUMMARY_PLACED ||
        msy_get_be32(parent->name.chapter) >= writer->from) {
        return MESHSYNC_OK;
    }
    const struct msy_wc_summary_piece *piece =
        &writer->old.chapters[msy_get_be32(parent->name.chapter)];
    status = msy_wc_chapter_get(writer->objects, piece, &writer->body, &chapter);
    if (status != MESHSYNC_OK) {
        return msy_packs_is_outage(status) ? status : MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < chapter.pieces_count && status == MESHSYNC_OK; i++) {
        status = msy_wc_chapters_offer(&writer->chapters, &chapter.pieces[i], &number);
    }
    return status;
}

static meshsync_status summary_add(struct summary_writer *writer, struct summary_row *row,
                                   uint64_t *spent_files)
{
    struct msy_wc_version *version = &writer->version;
    struct msy_wc_chapters *out = &writer->chapters;
    struct msy_wc_listing files = {.count = 0};
    bool is_exact = false;
    meshsync_status status = msy_wc_version_get(writer->call, row->id, version);
    status = status == MESHSYNC_OK ? msy_wc_version_files(writer->call, version, &files, &is_exact)
                                   : status;
    *spent_files += row->is_wanted ? 0 : files.count + SUMMARY_VERSION_FILES;
    if (is_exact) {
        version->token[0] = '\0';
        status = msy_wc_chapters_add(out, version, &files);
        summary_place(row, msy_wc_chapters_closed(out), out->count - 1);
    } else if (status == MESHSYNC_OK || msy_wc_is_unusable(status)) {
        row->state = SUMMARY_OMITTED;
        status = MESHSYNC_OK;
    }
    msy_wc_listing_fini(&files);
    return status == MESHSYNC_OK ? msy_wc_tick(writer->call) : status;
}

static void summary_want(struct summary_writer *writer, const char *id)
{
    struct summary_row *row = id != NULL ? summary_row(writer, id) : NULL;
    if (row != NULL) {
        row->is_wanted = true;
    }
}

static meshsync_status summary_add_missing(struct summary_writer *writer)
{
    const struct msy_wc_summary_path *paths = NULL;
    struct summary_row *rows = NULL;
    const size_t count = summary_rows(&writer->versions, &rows);
    meshsync_status status = MESHSYNC_OK;
    uint64_t spent_files = 0;
    summary_want(writer, writer->pushed);
    for (size_t k = summary_paths(writer, &paths); k-- > 0;) {
        summary_want(writer, paths[k].heads.main);
        for (uint32_t i = 0; i < paths[k].heads.count && i < SUMMARY_HEADS_MAX; i++) {
            summary_want(writer, paths[k].heads.ids[i]);
        }
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (rows[i].is_wanted && rows[i].state == SUMMARY_MISSING) {
            status = summary_offer_parent(writer, rows[i].id);
        }
    }
    summary_sort(&writer->versions, sizeof *rows, summary_by_need);
    for (size_t i = 0; i < count && status == MESHSYNC_OK &&
                       (writer->adds_all || spent_files < SUMMARY_BACKFILL_FILES);
         i++) {
        if (rows[i].state == SUMMARY_MISSING) {
            status = summary_add(writer, &rows[i], &spent_files);
        }
    }
    summary_sort(&writer->versions, sizeof *rows, summary_by_id);
    return status == MESHSYNC_OK ? msy_wc_chapters_close(&writer->chapters) : status;
}

/* The parents of the version are marked already, unless they are pruned. */
static meshsync_status summary_mark_derived(struct summary_writer *writer, const char *id,
                                            const char *main)
{
    const struct msy_wc_version *version = &writer->version;
    meshsync_status status = msy_wc_version_get(writer->call, id, &writer->version);
    bool derives = false;
    for (uint32_t i = 0; status == MESHSYNC_OK && !derives && i < version->parents_count; i++) {
        const char *parent = version->parents[i];
        const struct summary_row *row = summary_row(writer, parent);
        char ancestor[MSY_WC_ID_BYTES] = "";
        status = row == NULL ? msy_wc_ancestor(writer->call, &parent, 1, main, ancestor) : status;
        derives = row != NULL ? row->has_main : strcmp(ancestor, main) == 0;
    }
    summary_row(writer, id)->has_main = derives;
    return msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
}

/* Only a version that is deeper than "main" can derive from it, and there is usually none. */
static meshsync_status summary_mark_main(struct summary_writer *writer,
                                         const struct msy_wc_summary_path *path)
{
    struct summary_row *main = summary_row(writer, path->heads.main), *rows = NULL;
    struct msy_buf *deeper = &writer->body;
    meshsync_status status = MESHSYNC_OK;
    if (main == NULL) {
        return MESHSYNC_OK;
    }
    main->has_main = true;
    msy_buf_reset(deeper);
    for (size_t i = summary_rows(&writer->versions, &rows); i-- > 0 && status == MESHSYNC_OK;) {
        rows[i].is_wanted = false; /* So that the depth alone sorts them. */
        if (strcmp(rows[i].collection, path->collection) == 0 &&
            memcmp(rows[i].name.depth, main->name.depth, sizeof main->name.depth) > 0) {
            status = msy_buf_append(deeper, &rows[i], sizeof *rows);
        }
    }
    summary_sort(deeper, sizeof *rows, summary_by_need);
    for (size_t i = summary_rows(deeper, &rows); i-- > 0 && status == MESHSYNC_OK;) {
        status = summary_mark_derived(writer, rows[i].id, main->id);
    }
    return status;
}

/* `version` is NULL if the name leads to none. */
static meshsync_status summary_put_name(struct summary_writer *writer,
                                        struct msy_wc_summary_name name,
                                        const struct summary_row *version)
{
    if (version != NULL) {
        name.slot = version->name.slot | (version->has_main ? 0 : MSY_WC_SUMMARY_BEHIND);
        memcpy(name.chapter, version->name.chapter, sizeof name.chapter);
        memcpy(name.check, version->name.check, sizeof name.check);
        memcpy(name.depth, version->name.depth, sizeof name.depth);
    }
    if (version == NULL || version->state != SUMMARY_PLACED) {
        name.slot = MSY_WC_SUMMARY_OMITTED;
        memset(name.chapter, 0, sizeof name.chapter);
    }
    return msy_buf_append(&writer->names, &name, sizeof name);
}

/* A tag names the version with the same data. If there are several, the log must choose. */
static const struct summary_row *summary_tagged(const struct summary_writer *writer,
                                                const struct summary_row *tag)
{
    struct summary_row *rows = NULL;
    const size_t count = summary_rows(&writer->versions, &rows);
    const struct summary_row *row =
        summary_search(tag, msy_buf_bytes(&writer->versions), sizeof *row, summary_by_digest);
    return row == NULL || tag->state == SUMMARY_OMITTED ||
                   (row > rows && summary_by_digest(row - 1, row) == 0) ||
                   (row + 1 < rows + count && summary_by_digest(row, row + 1) == 0)
               ? NULL
               : row;
}

/* Encodes the heads of each path, and adds its "main". */
static meshsync_status summary_put_paths(struct summary_writer *writer)
{
    const struct msy_wc_summary_path *paths = NULL;
    const size_t count = summary_paths(writer, &paths);
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        char main[MSY_WC_NAME_BYTES];
        (void)msy_wc_qualify(paths[i].collection, MSY_WC_MAIN, main);
        status = summary_mark_main(writer, &paths[i]);
        if (status == MESHSYNC_OK) {
            status = summary_put_name(writer, msy_wc_summary_name_of(main),
                                      summary_row(writer, paths[i].heads.main));
        }
        status =
            status == MESHSYNC_OK ? msy_wc_summary_path_encode(&paths[i], &writer->heads) : status;
    }
    writer->new.paths = msy_buf_bytes(&writer->heads);
    return status;
}

static meshsync_status summary_put_names(struct summary_writer *writer)
{
    struct summary_row *rows = NULL, *tags = NULL;
    const size_t count = summary_rows(&writer->tags, &tags);
    meshsync_status status = summary_put_paths(writer);
    for (size_t i = summary_rows(&writer->versions, &rows); i-- > 0 && status == MESHSYNC_OK;) {
        if (rows[i].state != SUMMARY_MISSING) {
            status = summary_put_name(writer, rows[i].name, &rows[i]);
        }
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (tags[i].id[0] != '\0') {
            status = summary_put_name(writer, tags[i].name, summary_row(writer, tags[i].id));
        }
    }
    summary_sort(&writer->versions, sizeof *rows, summary_by_digest);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (tags[i].id[0] == '\0') {
            status = summary_put_name(writer, tags[i].name, summary_tagged(writer, &tags[i]));
        }
    }
    summary_sort(&writer->names, sizeof(struct msy_wc_summary_name), summary_by_key);
    return status;
}

/* Without a listing, the table has the old objects that were read, and the new ones as listed. */
static void summary_count_objects(struct summary_writer *writer)
{
    const struct msy_pack_table *table = &writer->objects->pieces;
    struct msy_wc_summary *new = &writer->new;
    const bool is_listed = writer->chapters.is_listed;
    new->objects_sum = is_listed ? 0 : writer->old.objects_sum;
    new->objects_count = is_listed ? 0 : writer->old.objects_count;
    for (uint32_t i = 1; i < table->end; i++) {
        const struct msy_pack *object = &table->items[i];
        if (object->is_listed && !object->is_chosen) {
            new->objects_sum += summary_stamp(object);
            new->objects_count++;
        } else if (!is_listed && object->is_chosen) {
            new->objects_sum -= summary_stamp(object);
            new->objects_count--;
        }
    }
}

static meshsync_status summary_encode_root(struct summary_writer *writer)
{
    struct msy_wc_chapters *out = &writer->chapters;
    struct msy_wc_summary *new = &writer->new;
    const struct msy_wc_summary_pack *packs = (const void *)out->packs.data;
    msy_buf_reset(&writer->body);
    const size_t start = msy_buf_begin(&writer->body);
    summary_sort(&out->packs, sizeof *packs, summary_by_pack);
    for (size_t i = 0; i < out->packs.len / sizeof *packs; i++) {
        if (i == 0 || memcmp(packs[i - 1].id, packs[i].id, sizeof packs->id) != 0) {
            (void)msy_buf_append(&writer->body, &packs[i], sizeof *packs);
            new->packs_count++;
        }
    }
    (void)msy_buf_append(&writer->body, writer->names.data, writer->names.len);
    (void)msy_buf_append(&writer->body, out->closed.data, out->closed.len);
    new->names_count = (uint32_t)(writer->names.len / sizeof *new->names);
    new->chapters_count = msy_wc_chapters_closed(out);
    new->erasures = writer->basis.erasures;
    new->access = writer->basis.access;
    summary_count_objects(writer);
    const meshsync_status status = msy_buf_end(&writer->body, start);
    return status == MESHSYNC_OK ? msy_wc_summary_encode(new, &writer->head) : status;
}

/* A clone needs both for its path and its pin. */
static meshsync_status summary_describe(struct summary_writer *writer)
{
    struct msy_wc_call *call = writer->call;
    meshsync_storage_info info = {.size = sizeof info};
    struct msy_wc_manifest manifest;
    meshsync_status status = msy_wc_manifest_read(call, &manifest);
    status = status == MESHSYNC_OK ? meshsync_storage_get(call->space, &info, call->error) : status;
    if (status == MESHSYNC_OK) {
        writer->new.is_project = manifest.is_project;
        memcpy(writer->new.name, manifest.name, sizeof manifest.name);
        (void)snprintf(writer->new.url, sizeof writer->new.url, "%s", info.url);
    }
    return status;
}

static meshsync_status summary_write(struct summary_writer *writer)
{
    struct msy_summary_objects *objects = writer->objects;
    const struct msy_summary_root *root = &writer->root;
    msy_wc_chapters_init(&writer->chapters, objects);
    if (writer->repairs) {
        memset(&writer->old, 0, sizeof writer->old);
        writer->is_own = writer->is_true = false;
    }
    meshsync_status status = summary_describe(writer);
    status = status == MESHSYNC_OK ? summary_read_tags(writer) : status;
    status = status == MESHSYNC_OK ? summary_plan(writer) : status;
    status = status == MESHSYNC_OK ? summary_carry(writer) : status;
    for (uint32_t i = writer->from; i < writer->old.chapters_count && status == MESHSYNC_OK; i++) {
        status = summary_revise(writer, &writer->old.chapters[i]);
    }
    status = status == MESHSYNC_OK ? summary_add_missing(writer) : status;
    status = msy_pack_jobs_finish(&writer->packs->requests, status);
    status = status == MESHSYNC_OK ? summary_put_names(writer) : status;
    status = status == MESHSYNC_OK ? summary_encode_root(writer) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (writer->is_own && root->proves_keys && root->number == objects->current &&
        msy_bytes_equal(root->frame.head, msy_buf_bytes(&writer->head)) &&
        msy_bytes_equal(root->frame.body, msy_buf_bytes(&writer->body))) {
        objects->roots.items[root->number].is_chosen = false;
        return MESHSYNC_OK;
    }
    return msy_summary_root_put(objects, &writer->body, msy_buf_bytes(&writer->head));
}

static meshsync_status summary_replace(struct summary_writer *writer)
{
    bool is_due = false;
    meshsync_status status = msy_wc_summary_paths_list(writer->call, &writer->paths);
    if (status == MESHSYNC_OK) {
        status = msy_wc_summary_is_due(writer->call, &writer->paths, writer->basis.log_bytes,
                                       &writer->version, &is_due);
    }
    if (status != MESHSYNC_OK || (!is_due && !writer->basis.has_roots)) {
        return status;
    }
    status = msy_summary_open(writer->packs, &writer->objects);
    struct msy_summary_objects *objects = writer->objects;
    status = status == MESHSYNC_OK ? msy_summary_list(objects, &objects->roots) : status;
    /* A member that has changed the log meanwhile renews the summary. Credentials that cannot
     * delete would only add summaries. */
    if (status != MESHSYNC_OK || objects->log != writer->basis.log ||
        (objects->roots.end > 1 && objects->current == 0 && !msy_packs_can_delete(writer->packs))) {
        return status;
    }
    for (uint32_t i = 1; i < objects->roots.end; i++) {
        objects->roots.items[i].is_chosen = true;
    }
    status = summary_read_old(writer);
    status = status == MESHSYNC_OK && objects->current == 0 ? summary_check_old(writer) : status;
    if (status == MESHSYNC_OK) {
        status = is_due ? summary_write(writer) : summary_list_objects(writer);
    }
    return status == MESHSYNC_OK ? msy_summary_delete_chosen(objects) : status;
}

/* Until summary_free(), the call sees the versions of all paths, under their stored names. */
static struct summary_writer *summary_new(struct msy_wc_call *call, struct msy_packs *packs)
{
    struct summary_writer *writer = msy_new(call->alloc, sizeof *writer);
    if (writer != NULL) {
        writer->call = call;
        writer->packs = packs;
        memcpy(writer->selected, call->collection, sizeof writer->selected);
        call->collection[0] = '\0';
    }
    return writer;
}

static void summary_free(struct summary_writer *writer)
{
    struct msy_wc_call *call = writer->call;
    memcpy(call->collection, writer->selected, sizeof call->collection);
    msy_wc_chapters_fini(&writer->chapters);
    msy_summary_root_fini(&writer->root);
    msy_summary_close(writer->objects);
    msy_free(call->alloc, writer, sizeof *writer);
}

meshsync_status msy_wc_summary_write(struct msy_wc_call *call, struct msy_packs *packs,
                                     const char *pushed, bool adds_all)
{
    struct summary_writer *writer = summary_new(call, packs);
    if (writer == NULL) {
        return msy_wc_no_memory(call);
    }
    struct msy_buf *const buffers[] = {
        &writer->versions, &writer->tags, &writer->paths, &writer->heads,
        &writer->names,    &writer->head, &writer->body,  NULL};
    writer->pushed = pushed;
    writer->repairs = (packs->storage->options.flags & MESHSYNC_STORAGE_REPAIR) != 0;
    writer->adds_all = adds_all || writer->repairs;
    for (size_t i = 0; buffers[i] != NULL; i++) {
        msy_buf_init(buffers[i], call->alloc, MSY_PACK_LIST_BYTES_MAX);
    }
    meshsync_status status = msy_summary_basis(packs->storage, &writer->basis, call->error);
    status = status == MESHSYNC_OK ? summary_replace(writer) : status;
    for (size_t i = 0; buffers[i] != NULL; i++) {
        msy_buf_fini(buffers[i]);
    }
    summary_free(writer);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_wc_summary_renew(struct msy_wc_call *call, const char *pushed, bool adds_all)
{
    const meshsync_status status =
        msy_wc_summary_write(call, call->storage.packs, pushed, adds_all);
    if (status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    if (status != MESHSYNC_OK) {
        msy_wc_note(call, "jobs read the storage's whole log until a push can summarize it: %s",
                    call->error->status == status ? call->error->message
                                                  : meshsync_strerror(status));
    }
    msy_error_clear(call->error);
    return MESHSYNC_OK;
}

static meshsync_status summary_find_basis(struct summary_writer *writer)
{
    const meshsync_status status =
        msy_summary_basis(writer->packs->storage, &writer->basis, writer->call->error);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status summary_check_listed(struct summary_writer *writer)
{
    meshsync_status status = msy_summary_open(writer->packs, &writer->objects);
    status =
        status == MESHSYNC_OK ? msy_summary_list(writer->objects, &writer->objects->roots) : status;
    if (status != MESHSYNC_OK || writer->objects->current != 0) {
        return status;
    }
    status = summary_read_old(writer);
    /* The root may be newer than the last read of the log. */
    status = status == MESHSYNC_OK ? msy_storage_read(writer->packs->storage, writer->call->error)
                                   : status;
    status = status == MESHSYNC_OK ? summary_find_basis(writer) : status;
    return status == MESHSYNC_OK ? summary_check_old(writer) : status;
}

meshsync_status msy_wc_summary_check_log(struct msy_wc_call *call, struct msy_packs *packs)
{
    struct summary_writer *writer = summary_new(call, packs);
    if (writer == NULL) {
        return msy_wc_no_memory(call);
    }
    meshsync_status status = summary_find_basis(writer);
    if (status == MESHSYNC_OK && writer->basis.has_roots) {
        status = summary_check_listed(writer);
    }
    summary_free(writer);
    return status;
}
