/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the versions of a summary, uploads the pieces that the last one lacks, and replaces it.
 * Each version is judged by this node again, so the last summary only saves work. */
#include <stdlib.h>

#include "secure/crypto.h"
#include "storage/pack_index.h"
#include "workcopy/report.h"
#include "workcopy/summary.h"

enum {
    /* A summary is due once the log is twice as large as one version needs, plus a little. */
    SUMMARY_DEPTH_MIN = 16,
    SUMMARY_LOG_BYTES_MIN = 16 << 10,
    SUMMARY_FILE_BYTES = 100, /* About what a file takes in the log. */

    SUMMARY_PIECE_ENTRIES = 1024, /* On average. A change of one file uploads about 60 kB. */
    SUMMARY_PIECE_BYTES_MAX = 512 << 10,
    SUMMARY_PIECES_MAX = 800, /* No further version is added, so that one request lists them. */
    SUMMARY_BACKFILL_FILES = 20000, /* Those of earlier versions that one renewal may add. */
    SUMMARY_HEADS_MAX = 4,
    SUMMARY_NAMED_MAX = 32,  /* The places for versions with a tag or an alias. */
    SUMMARY_NAMES_MAX = 1024 /* The tags and aliases that are examined for them. */
};

struct summary_writer {
    struct msy_wc_call *call;
    struct msy_packs *packs;
    struct msy_summary_basis basis;
    struct msy_summary_objects *objects;
    struct msy_wc_summary old, new;
    uint64_t intact; /* The bits of `old` whose pieces all exist, and still describe the truth. */
    uint64_t backfill;
    char ids[MSY_WC_SUMMARY_VERSIONS_MAX][MSY_WC_ID_BYTES];
    struct msy_wc_version version, scratch;
    /* `pieces` starts with those of `old`. `names` has the digests of the users' tags. */
    struct msy_buf old_root, root, versions, pieces, piece, places, names;
    size_t used; /* The pieces that have a user. */
};

/* ---- Pieces ---- */

static void summary_use(struct summary_writer *writer, size_t index, uint32_t user)
{
    uint8_t *users = ((struct msy_wc_summary_piece *)(void *)writer->pieces.data)[index].users;
    writer->used += msy_get_be64(users) == 0 ? 1 : 0;
    msy_put_be64(users, msy_get_be64(users) | UINT64_C(1) << user);
}

static void summary_carry(struct summary_writer *writer, uint32_t old_user, uint32_t user)
{
    for (size_t i = 0; i < writer->old.pieces_count; i++) {
        if (msy_wc_summary_uses(&writer->old.pieces[i], old_user)) {
            summary_use(writer, i, user);
        }
    }
}

/* Returns NULL unless the storage has the piece. */
static struct msy_pack *summary_object(const struct summary_writer *writer,
                                       const struct msy_wc_summary_piece *piece)
{
    const struct msy_pack_table *table = &writer->objects->pieces;
    const uint32_t number = msy_packs_find(table, piece->id);
    return number != 0 && table->items[number].bytes == msy_get_be32(piece->bytes) &&
                   !table->items[number].is_archived
               ? &table->items[number]
               : NULL;
}

/* Ends writer->piece, and uploads it unless the storage has it. */
static meshsync_status summary_cut(struct summary_writer *writer, uint32_t user)
{
    const struct msy_wc_summary_piece *pieces = (const void *)writer->pieces.data;
    const size_t count = writer->pieces.len / sizeof *pieces;
    const meshsync_bytes plain = msy_buf_bytes(&writer->piece);
    struct msy_wc_summary_piece piece = {.users = {0}};
    meshsync_status status = MESHSYNC_OK;
    uint32_t number = 0;
    size_t at = 0;
    msy_hash(piece.hash, sizeof piece.hash, &plain, 1);
    while (at < count && (memcmp(pieces[at].hash, piece.hash, sizeof piece.hash) != 0 ||
                          summary_object(writer, &pieces[at]) == NULL)) {
        at++;
    }
    if (at == count && (status = msy_summary_put(writer->objects, &writer->objects->pieces, plain,
                                                 &number)) == MESHSYNC_OK) {
        memcpy(piece.id, writer->objects->pieces.items[number].id, sizeof piece.id);
        msy_put_be32(piece.bytes, (uint32_t)plain.len);
        status = msy_buf_append(&writer->pieces, &piece, sizeof piece);
    }
    if (status == MESHSYNC_OK) {
        summary_use(writer, at, user);
    }
    msy_buf_reset(&writer->piece);
    return status;
}

/* The last entry alone decides where a piece ends, so a change leaves the other pieces alone. */
static bool summary_ends_piece(const struct summary_writer *writer, meshsync_bytes last)
{
    return msy_crc32c(0, last.data, last.len) % SUMMARY_PIECE_ENTRIES == 0 ||
           writer->piece.len >= SUMMARY_PIECE_BYTES_MAX;
}

static meshsync_status summary_put_files(struct summary_writer *writer,
                                         const struct msy_wc_listing *files)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < files->count && status == MESHSYNC_OK; i++) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(files, i, &entry);
        status = msy_wc_summary_entry_encode(&entry, &writer->piece);
        if (status == MESHSYNC_OK &&
            (i + 1 == files->count || summary_ends_piece(writer, msy_key_name(entry.path)))) {
            status = summary_cut(writer, writer->new.count);
        }
    }
    return status;
}

static int summary_place_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct msy_summary_place));
}

static meshsync_status summary_put_places(struct summary_writer *writer,
                                          const struct msy_wc_listing *files)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < files->count && status == MESHSYNC_OK; i++) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(files, i, &entry);
        status = msy_summary_find_places(writer->packs, &entry.root, &writer->places);
    }
    struct msy_summary_place *places = (void *)writer->places.data;
    const size_t count = writer->places.len / sizeof *places;
    if (count > 0) {
        qsort(places, count, sizeof *places, summary_place_order);
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const bool is_last = i + 1 == count;
        const struct msy_summary_place *place = &places[i];
        const struct msy_summary_place *previous = writer->piece.len > 0 ? place - 1 : NULL;
        if (i == 0 || summary_place_order(place - 1, place) != 0) {
            status = msy_summary_place_encode(writer->packs, place, previous, &writer->piece);
        }
        if (status == MESHSYNC_OK && writer->piece.len > 0 &&
            (is_last ||
             summary_ends_piece(writer,
                                msy_bytes(place, offsetof(struct msy_summary_place, extent))))) {
            status = summary_cut(writer, MSY_WC_SUMMARY_PLACES);
        }
    }
    return status;
}

/* Sets *wants if the indexes describe more than twice the files of the first version. A session
 * that has not listed the packs has not changed them, so it keeps the places if it can. */
static meshsync_status summary_plan_places(struct summary_writer *writer, bool is_same, bool *wants)
{
    struct msy_packs *packs = writer->packs;
    uint64_t extents = 0;
    if (packs->packs.end == 1 && is_same && (writer->intact >> MSY_WC_SUMMARY_PLACES & 1) != 0) {
        summary_carry(writer, MSY_WC_SUMMARY_PLACES, MSY_WC_SUMMARY_PLACES);
        return MESHSYNC_OK;
    }
    const meshsync_status status = packs->packs.end == 1 ? msy_packs_refresh(packs) : MESHSYNC_OK;
    for (uint32_t i = 1; i < packs->packs.end; i++) {
        extents += packs->packs.items[i].is_listed ? packs->packs.items[i].count : 0;
    }
    *wants = extents / 2 > writer->version.files;
    return status;
}

/* ---- Versions ---- */

/* Gives writer->version its pieces. Returns E_END if it gets none. */
static meshsync_status summary_put_version(struct summary_writer *writer, bool is_wanted)
{
    const struct msy_wc_version *version = &writer->version;
    struct msy_wc_listing files = {.count = 0};
    bool is_behind = false, is_exact = true, wants_places = false;
    uint32_t at = 0;
    const bool is_old = msy_wc_summary_find(&writer->old, &version->ref, &at, &writer->scratch,
                                            &is_behind) == MESHSYNC_OK;
    const bool is_intact = is_old && (writer->intact >> at & 1) != 0;
    const bool is_first = writer->new.count == 0 && is_wanted;
    if (!is_wanted && !is_old) {
        if (version->files >= writer->backfill) {
            return MESHSYNC_E_END;
        }
        writer->backfill -= version->files;
    }
    meshsync_status status =
        is_first ? summary_plan_places(writer, is_intact && at == 0, &wants_places) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && (!is_intact || wants_places)) {
        status = msy_wc_version_files(writer->call, version, &files, &is_exact);
        status = msy_wc_is_unusable(status) || (status == MESHSYNC_OK && !is_exact) ? MESHSYNC_E_END
                                                                                    : status;
    }
    if (status == MESHSYNC_OK && is_intact) {
        summary_carry(writer, at, writer->new.count);
    } else if (status == MESHSYNC_OK) {
        status = summary_put_files(writer, &files);
    }
    status = status == MESHSYNC_OK && wants_places ? summary_put_places(writer, &files) : status;
    msy_wc_listing_fini(&files);
    return status;
}

static meshsync_status summary_find_behind(struct summary_writer *writer, bool *is_behind)
{
    const char *id = writer->version.ref.name, *main = writer->new.heads.main;
    char ancestor[MSY_WC_ID_BYTES] = "";
    meshsync_status status = MESHSYNC_OK;
    *is_behind = main[0] != '\0' && strcmp(id, main) != 0;
    if (*is_behind && msy_wc_version_get(writer->call, main, &writer->scratch) == MESHSYNC_OK &&
        writer->scratch.depth < writer->version.depth) {
        status = msy_wc_ancestor(writer->call, &id, 1, main, ancestor);
        *is_behind = strcmp(ancestor, main) != 0;
    }
    return status;
}

static bool summary_has_name(const struct summary_writer *writer)
{
    const uint8_t *digest = writer->version.digest;
    bool has = false;
    for (size_t at = 0; at < writer->names.len && !has; at += MESHSYNC_DIGEST_BYTES) {
        has = memcmp(writer->names.data + at, digest, MESHSYNC_DIGEST_BYTES) == 0;
    }
    return has;
}

enum summary_need { SUMMARY_WANTED, SUMMARY_IF_NAMED, SUMMARY_IF_ROOM };

/* Leaves the record in writer->version, which has no parents if there is none. */
static meshsync_status summary_add(struct summary_writer *writer, const char *id,
                                   enum summary_need need)
{
    struct msy_wc_version *version = &writer->version;
    bool is_behind = false;
    meshsync_status status = msy_wc_version_get(writer->call, id, version);
    if (status != MESHSYNC_OK) {
        version->parents_count = 0;
        return msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
    }
    bool skips = version->is_pruned || writer->new.count == MSY_WC_SUMMARY_VERSIONS_MAX ||
                 (need != SUMMARY_WANTED && writer->used >= SUMMARY_PIECES_MAX) ||
                 (need == SUMMARY_IF_NAMED && !summary_has_name(writer));
    for (uint32_t i = 0; i < writer->new.count && !skips; i++) {
        skips = strcmp(writer->ids[i], version->ref.name) == 0;
    }
    status = skips ? MESHSYNC_E_END : summary_put_version(writer, need == SUMMARY_WANTED);
    status = status == MESHSYNC_OK ? summary_find_behind(writer, &is_behind) : status;
    if (status == MESHSYNC_OK) {
        memcpy(writer->ids[writer->new.count++], version->ref.name, MSY_WC_ID_BYTES);
        version->token[0] = '\0';
        status = msy_wc_summary_version_encode(version, is_behind, &writer->versions);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? msy_wc_tick(writer->call) : status;
}

/* Skips the versions' own tags, so that the cost does not depend on their number. */
static meshsync_status summary_read_names(struct summary_writer *writer)
{
    struct msy_wc_tag tag = {.name = ""}, target;
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < SUMMARY_NAMES_MAX && status == MESHSYNC_OK; i++) {
        const bool is_own = msy_wc_is_id(msy_key_name(tag.name));
        status =
            msy_wc_tag_get(writer->call, is_own ? MSY_WC_ID_PREFIX "ffffffffffffffffz" : tag.name,
                           MSY_WC_NEXT, &tag);
        if (status == MESHSYNC_OK && !msy_wc_is_id(msy_key_name(tag.name)) &&
            msy_wc_tag_get(writer->call, tag.name, MSY_WC_TARGET, &target) == MESHSYNC_OK) {
            status = msy_buf_append(&writer->names, target.digest, sizeof target.digest);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status summary_add_old(struct summary_writer *writer, enum summary_need need)
{
    const uint32_t end =
        need == SUMMARY_IF_NAMED ? writer->new.count + SUMMARY_NAMED_MAX : UINT32_MAX;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < writer->old.count && writer->new.count < end &&status == MESHSYNC_OK;
         i++) {
        char id[MSY_WC_ID_BYTES] = "";
        memcpy(id, writer->old.versions[i].data, sizeof id - 1);
        status = summary_add(writer, id, need);
    }
    return status;
}

static meshsync_status summary_choose(struct summary_writer *writer, const char *pushed)
{
    const struct msy_wc_heads *heads = &writer->new.heads;
    char id[MSY_WC_ID_BYTES];
    memcpy(id, heads->count == 1 ? heads->main : heads->ids[0], sizeof id);
    meshsync_status status = summary_add(writer, id, SUMMARY_WANTED);
    if (status == MESHSYNC_OK && pushed != NULL) {
        status = summary_add(writer, pushed, SUMMARY_WANTED);
    }
    for (uint32_t i = 0; i < heads->count && i < SUMMARY_HEADS_MAX && status == MESHSYNC_OK; i++) {
        status = summary_add(writer, heads->ids[i], SUMMARY_WANTED);
    }
    status = status == MESHSYNC_OK ? summary_read_names(writer) : status;
    status = status == MESHSYNC_OK ? summary_add_old(writer, SUMMARY_IF_NAMED) : status;
    status = status == MESHSYNC_OK ? summary_add_old(writer, SUMMARY_IF_ROOM) : status;
    for (int i = 0; i < MSY_WC_SUMMARY_VERSIONS_MAX && status == MESHSYNC_OK &&
                    writer->new.count < MSY_WC_SUMMARY_VERSIONS_MAX;
         i++) {
        status = summary_add(writer, id, SUMMARY_IF_ROOM);
        if (writer->version.parents_count == 0) {
            break;
        }
        memcpy(id, writer->version.parents[0], sizeof id);
    }
    return status;
}

/* ---- Roots ---- */

/* Sets *number to the root that it has read, if any. */
static meshsync_status summary_read_old(struct summary_writer *writer, uint32_t *number)
{
    struct msy_summary_objects *objects = writer->objects;
    struct msy_wc_summary *old = &writer->old;
    *number = objects->current != 0 ? objects->current : objects->roots.end - 1;
    meshsync_status status =
        *number != 0 ? msy_summary_get(objects, &objects->roots, *number, &writer->old_root)
                     : MESHSYNC_E_END;
    status = status == MESHSYNC_OK ? msy_wc_summary_decode(msy_buf_bytes(&writer->old_root), old)
                                   : status;
    if (status != MESHSYNC_OK) {
        *number = 0;
        return msy_packs_is_outage(status) && status != MESHSYNC_E_REFUSED ? status : MESHSYNC_OK;
    }
    /* After an erasure or an exclusion, a version may lack some of its files. */
    const bool is_true = old->erasures == writer->basis.erasures &&
                         (old->access == writer->basis.access || !writer->basis.has_excluded);
    writer->intact = is_true ? UINT64_MAX : 0;
    for (size_t i = 0; i < old->pieces_count && status == MESHSYNC_OK; i++) {
        struct msy_wc_summary_piece piece = old->pieces[i];
        writer->intact &=
            summary_object(writer, &piece) != NULL ? UINT64_MAX : ~msy_get_be64(piece.users);
        memset(piece.users, 0, sizeof piece.users);
        status = msy_buf_append(&writer->pieces, &piece, sizeof piece);
    }
    return status;
}

/* Encodes the root, and spares its pieces. */
static meshsync_status summary_finish(struct summary_writer *writer)
{
    const struct msy_wc_summary_piece *pieces = (const void *)writer->pieces.data;
    writer->new.erasures = writer->basis.erasures;
    writer->new.access = writer->basis.access;
    meshsync_status status = msy_wc_summary_encode(&writer->new, &writer->root);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&writer->root, writer->versions.data, writer->versions.len);
    }
    for (size_t i = 0; i < writer->pieces.len / sizeof *pieces && status == MESHSYNC_OK; i++) {
        struct msy_pack *object = summary_object(writer, &pieces[i]);
        if (object != NULL && msy_get_be64(pieces[i].users) != 0) {
            object->is_chosen = false;
            status = msy_buf_append(&writer->root, &pieces[i], sizeof *pieces);
        }
    }
    return status;
}

static meshsync_status summary_write(struct summary_writer *writer, const char *pushed)
{
    struct msy_summary_objects *objects = writer->objects;
    struct msy_pack_jobs *requests = &writer->packs->requests;
    const bool repairs = (writer->packs->storage->options.flags & MESHSYNC_STORAGE_REPAIR) != 0;
    uint32_t number = 0;
    meshsync_status status = summary_read_old(writer, &number);
    /* A repair keeps the choice of versions, but none of their pieces. */
    for (uint32_t i = 1; repairs && i < objects->pieces.end; i++) {
        objects->pieces.items[i].bytes = 0;
    }
    writer->intact = repairs ? 0 : writer->intact;
    status = status == MESHSYNC_OK ? summary_choose(writer, pushed) : status;
    status = msy_pack_jobs_finish(requests, status);
    status = status == MESHSYNC_OK ? summary_finish(writer) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (number != 0 && number == objects->current &&
        msy_bytes_equal(msy_buf_bytes(&writer->root), msy_buf_bytes(&writer->old_root))) {
        objects->roots.items[number].is_chosen = false;
        return MESHSYNC_OK;
    }
    return msy_pack_jobs_finish(
        requests, msy_summary_put(objects, &objects->roots, msy_buf_bytes(&writer->root), &number));
}

static meshsync_status summary_find_due(struct summary_writer *writer, bool *is_due)
{
    struct msy_wc_heads *heads = &writer->new.heads;
    struct msy_wc_version *version = &writer->version;
    if (writer->basis.log_bytes < SUMMARY_LOG_BYTES_MIN) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_wc_heads_get(writer->call, heads);
    status =
        status == MESHSYNC_OK ? msy_wc_version_get(writer->call, heads->ids[0], version) : status;
    if (status == MESHSYNC_OK && version->depth >= SUMMARY_DEPTH_MIN &&
        version->files <= UINT32_MAX) {
        const bool is_inline = version->bytes <= version->files * MSY_CONTENT_INLINE_BYTES_MAX;
        const uint64_t bytes =
            version->files * SUMMARY_FILE_BYTES + (is_inline ? version->bytes : 0);
        *is_due = writer->basis.log_bytes - SUMMARY_LOG_BYTES_MIN > 2 * bytes;
    }
    return msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
}

static meshsync_status summary_replace(struct summary_writer *writer, const char *pushed)
{
    bool is_due = false;
    meshsync_status status = summary_find_due(writer, &is_due);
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
    status = msy_summary_list(objects, &objects->pieces);
    for (uint32_t i = 1; i < objects->roots.end; i++) {
        objects->roots.items[i].is_chosen = true;
    }
    for (uint32_t i = 1; i < objects->pieces.end; i++) {
        objects->pieces.items[i].is_chosen = true;
    }
    status = status == MESHSYNC_OK && is_due ? summary_write(writer, pushed) : status;
    return status == MESHSYNC_OK ? msy_summary_delete_chosen(objects) : status;
}

meshsync_status msy_wc_summary_write(struct msy_wc_call *call, struct msy_packs *packs,
                                     const char *pushed)
{
    struct summary_writer *writer = msy_new(call->alloc, sizeof *writer);
    if (writer == NULL) {
        return msy_wc_no_memory(call);
    }
    struct msy_buf *const buffers[] = {
        &writer->old_root, &writer->root,   &writer->versions, &writer->pieces,
        &writer->piece,    &writer->places, &writer->names,    NULL};
    writer->call = call;
    writer->packs = packs;
    writer->backfill = SUMMARY_BACKFILL_FILES;
    for (size_t i = 0; buffers[i] != NULL; i++) {
        msy_buf_init(buffers[i], call->alloc, MSY_PACK_LIST_BYTES_MAX);
    }
    meshsync_status status = msy_summary_basis(packs->storage, &writer->basis, call->error);
    status = status == MESHSYNC_OK ? summary_replace(writer, pushed) : status;
    for (size_t i = 0; buffers[i] != NULL; i++) {
        msy_buf_fini(buffers[i]);
    }
    msy_summary_close(writer->objects);
    msy_free(call->alloc, writer, sizeof *writer);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_wc_summary_renew(struct msy_wc_call *call, const char *pushed)
{
    const meshsync_status status = msy_wc_summary_write(call, call->storage.packs, pushed);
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
