/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that create and delete tags, and that create and move aliases. */
#include <meshsync/version.h>

#include <stdio.h>
#include <string.h>

#include "api/check_arguments.h"
#include "api/tag_publish.h"
#include "api/tag_warn.h"
#include "base/internal_collections.h"
#include "base/path_encoding.h"
#include "node/files_hooks.h"
#include "node/keep_lineage.h"
#include "state/tag_scope.h"

enum { TAG_TRIES_MAX = 8, TAG_CONTEXT_BYTES_MAX = 1 << 20 };
/* Maximum size of a tag record: the list of changes that identifies the tagged version, plus the
 * other elements. */
enum { TAG_RECORD_BYTES_MAX = MSY_CUT_TIPS_MAX * 40 + MSY_TAG_EXCLUDED_BYTES_MAX + 4096 };

/* A tag record to be written, and the existing record with the same name. */
struct tag_draft {
    meshsync_space *space;
    const char *name;
    struct msy_buf array;      /* The encoded record, or empty to delete the tag. */
    struct msy_buf lineage;    /* A lineage record for the same change, or empty. */
    struct msy_request others; /* Further writes of the same change. */
    struct msy_buf context;
    bool lists_excluded;
    struct msy_buf excluded;
    struct msy_tag_scope scope;
    uint64_t lsn; /* The last LSN of a version that no tag protects yet, or 0. */
    bool exists;
    struct msy_tag old; /* The existing record. Its pointers are valid only during the read
                           transaction. */
};

static void draft_init(struct tag_draft *draft, meshsync_space *space, const char *name)
{
    memset(draft, 0, sizeof *draft);
    draft->space = space;
    draft->name = name;
    msy_request_init(&draft->others, &space->node->alloc);
    msy_buf_init(&draft->array, &space->node->alloc, TAG_RECORD_BYTES_MAX);
    msy_buf_init(&draft->lineage, &space->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&draft->context, &space->node->alloc, TAG_CONTEXT_BYTES_MAX);
    msy_buf_init(&draft->excluded, &space->node->alloc, MSY_TAG_EXCLUDED_BYTES_MAX);
}

static void draft_fini(struct tag_draft *draft)
{
    msy_request_fini(&draft->others);
    msy_buf_fini(&draft->array);
    msy_buf_fini(&draft->lineage);
    msy_buf_fini(&draft->context);
    msy_buf_fini(&draft->excluded);
}

/* Reads the existing record and its causal context. */
static meshsync_status draft_read(struct tag_draft *draft, struct msy_store_txn *txn,
                                  meshsync_error *error)
{
    const uint32_t space = msy_space_in(txn, draft->space->number);
    const meshsync_bytes name = msy_key_name(draft->name);
    meshsync_status status = msy_tag_find(txn, space, name, &draft->old);
    draft->exists = status == MESHSYNC_OK;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        /* Read the causal context even if no tag was found. A record may still exist in a format
         * that only a newer release can parse. */
        status = msy_tag_context(txn, space, name, &draft->context);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail(error, status, "the tag \"%s\" cannot be read", draft->name);
}

static struct msy_intent draft_intent(const struct tag_draft *draft,
                                      uint8_t path[MESHSYNC_PATH_BYTES_MAX])
{
    return (struct msy_intent){.type = draft->array.len > 0 ? MSY_INTENT_PUT : MSY_INTENT_DELETE,
                               .condition = draft->context.len > 0 ? MESHSYNC_IF_CONTEXT
                                                                   : MESHSYNC_IF_ABSENT,
                               .path = {path, msy_tag_path(path, msy_key_name(draft->name))},
                               .payload = msy_buf_bytes(&draft->array),
                               .context = msy_buf_bytes(&draft->context)};
}

/* Commits the new tag record. Returns E_CONFLICT if the stored record has changed since
 * draft_read(), or if the history of the version is gone. */
static meshsync_status draft_commit(struct tag_draft *draft, meshsync_token *token,
                                    meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t lineage_path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_intent record = draft_intent(draft, path);
    struct msy_buf records;
    msy_buf_init(&records, draft->array.alloc, SIZE_MAX / 2);
    const size_t start = msy_buf_begin(&records);
    (void)msy_buf_append(&records, &record, sizeof record);
    if (draft->lineage.len > 0) {
        record = msy_keep_intent(msy_buf_bytes(&draft->lineage), lineage_path);
        (void)msy_buf_append(&records, &record, sizeof record);
    }
    for (size_t at = 0; msy_request_next(&draft->others, &at, &record);) {
        (void)msy_buf_append(&records, &record, sizeof record);
    }
    meshsync_status status = msy_buf_end(&records, start);
    if (status == MESHSYNC_OK) {
        status = msy_admin_write_from(draft->space, (const void *)records.data,
                                      records.len / sizeof record, draft->lsn, token, error);
    }
    msy_buf_fini(&records);
    return status;
}

/* Callback that encodes the new record into draft->array. It returns an error to refuse the
 * write. */
typedef meshsync_status (*draft_fn)(struct tag_draft *draft, struct msy_store_txn *txn,
                                    const void *spec, meshsync_error *error);

static meshsync_status draft_try(struct tag_draft *draft, draft_fn fill, const void *spec,
                                 meshsync_token *token, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_long_read(draft->space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = draft_read(draft, txn, error);
    if (status == MESHSYNC_OK) {
        status = fill(draft, txn, spec, error);
    }
    msy_node_end_read(txn);
    return status == MESHSYNC_OK ? draft_commit(draft, token, error) : status;
}

/* Reads a tag record, calls `fill` to build its replacement, and commits the replacement. Retries
 * if another writer changed the record in the meantime. */
static meshsync_status draft_write(meshsync_space *space, const char *name, draft_fn fill,
                                   const void *spec, meshsync_token *token, meshsync_error *error)
{
    struct tag_draft draft;
    meshsync_error inner;
    meshsync_status status = msy_check_enter(space->node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = MESHSYNC_E_CONFLICT;
    for (int i = 0; i < TAG_TRIES_MAX && status == MESHSYNC_E_CONFLICT; i++) {
        draft_init(&draft, space, name);
        status = draft_try(&draft, fill, spec, token, msy_check_inner(&inner));
        draft_fini(&draft);
    }
    status = msy_check_forward(status, &inner, "writing the tag", error);
    msy_progress_leave(&space->node->progress);
    return status;
}

/* ---- Pushed versions ---- */

/* Returns E_NOT_FOUND unless a push has made the tag. */
static meshsync_status renew_find_record(struct msy_view *view, const char *name)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    meshsync_entry entry;
    size_t len = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(name));
    return msy_view_get(view, msy_key_name(MSY_VERSIONS_COLLECTION), msy_bytes(path, len), &entry,
                        NULL);
}

/* Replaces a tag with the one that a push has made for the same data, or returns E_END. */
static meshsync_status renew_find(struct msy_view *view, struct msy_tag *tag)
{
    uint8_t wanted[MSY_TAG_ID_BYTES], id[MSY_TAG_ID_BYTES];
    meshsync_status status = msy_tag_scoped_id(view->txn, view->space, tag, wanted);
    status = status == MESHSYNC_OK ? renew_find_record(view, tag->name) : status;
    if (status == MESHSYNC_E_NOT_FOUND) {
        memset(tag, 0, sizeof *tag);
    }
    for (const uint32_t mark = msy_store_mark(view->txn); status == MESHSYNC_E_NOT_FOUND;) {
        msy_store_release(view->txn, mark);
        status = msy_tag_step(view->txn, view->space, tag, id);
        status =
            status == MESHSYNC_OK ? msy_tag_scoped_id(view->txn, view->space, tag, id) : status;
        if (status == MESHSYNC_OK) {
            status = tag->dormant || tag->clash || memcmp(id, wanted, sizeof id) != 0
                         ? MESHSYNC_E_NOT_FOUND
                         : renew_find_record(view, tag->name);
        }
    }
    return status;
}

static meshsync_status renew_encode(const struct msy_tag *tag, struct tag_draft *draft)
{
    struct msy_buf *out = &draft->array;
    const size_t start = msy_buf_begin(out);
    (void)msy_mp_put_array(out, 4);
    (void)msy_mp_put_uint(out, 1);
    (void)msy_mp_put_array(out, tag->tips.count);
    (void)msy_buf_append(out, tag->tips.items.data, tag->tips.items.len);
    (void)msy_mp_put_bin(out, msy_bytes(tag->digest, sizeof tag->digest));
    (void)msy_mp_put_str(out, tag->note);
    const meshsync_status status = msy_buf_end(out, start);
    return status == MESHSYNC_OK
               ? msy_tag_record_finish(out, tag->lists_excluded, tag->excluded, &draft->scope)
               : status;
}

/* If `target` names a pushed version, the draft also writes that version's own tag again. A prune
 * deletes only the records that it has seen, so the version outlasts a concurrent one. */
static meshsync_status draft_renew(struct tag_draft *draft, struct msy_store_txn *txn,
                                   const char *target, meshsync_error *error)
{
    const uint32_t space = msy_space_in(txn, draft->space->number);
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    if (target == NULL || !msy_resolve_is_tag(txn, space, target)) {
        return MESHSYNC_OK;
    }
    struct {
        struct msy_view view;
        struct msy_tag tag;
        struct tag_draft draft;
    } *own = msy_new(draft->array.alloc, sizeof *own);
    if (own == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    draft_init(&own->draft, draft->space, own->tag.name);
    meshsync_status status = msy_view_init(&own->view, draft->array.alloc, txn, NULL, space, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_view_schema(&own->view, msy_key_name(MSY_VERSIONS_COLLECTION), NULL);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    status = status == MESHSYNC_OK ? msy_tag_resolve(txn, space, target, &own->tag, error) : status;
    status = status == MESHSYNC_OK ? renew_find(&own->view, &own->tag) : status;
    if (status == MESHSYNC_OK) {
        status = msy_tag_scope_get(txn, space, &own->tag, &own->draft.scope);
    }
    status = status == MESHSYNC_OK ? renew_encode(&own->tag, &own->draft) : status;
    status = status == MESHSYNC_OK ? draft_read(&own->draft, txn, error) : status;
    if (status == MESHSYNC_OK) {
        const struct msy_intent intent = draft_intent(&own->draft, path);
        status = msy_request_add(&draft->others, &intent);
    }
    draft_fini(&own->draft);
    msy_view_fini(&own->view);
    msy_free(draft->array.alloc, own, sizeof *own);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Tags ---- */

struct tag_spec {
    const char *name;
    meshsync_token *token;
    const char *version; /* NULL selects the current version. */
    const char *note;
    const char *scope;           /* Or NULL. */
    meshsync_tag_result *result; /* Has the files that the tag would lack. */
    bool is_anyway;
    uint64_t secured_lsn; /* Unless 0, the current version ends here. Later files have no copy. */
    bool *renews;         /* Unless NULL, set if the change also writes a pushed version's tag. */
};

/* In a version 3 space, lists the excluded changes up to LSN `last`. */
static meshsync_status tag_list_excluded(struct tag_draft *draft, struct msy_store_txn *txn,
                                         uint32_t space, uint64_t last)
{
    struct msy_space_row_descriptor row;
    const meshsync_status status = msy_access_row(txn, space, &row);
    draft->lists_excluded = status == MESHSYNC_OK && row.version >= 3;
    msy_wipe(&row, sizeof row); /* The row may contain a ticket's secret. */
    return draft->lists_excluded ? msy_tag_excluded_list(txn, space, last, &draft->excluded)
                                 : status;
}

/* Appends a version to `out`, encoded as in a tag record. Also stores the space's digest at that
 * version in `digest`. */
static meshsync_status tag_put_version(struct tag_draft *draft, struct msy_store_txn *txn,
                                       const struct tag_spec *spec, struct msy_buf *out,
                                       uint8_t digest[MESHSYNC_DIGEST_BYTES], meshsync_error *error)
{
    const char *version = spec->version;
    const uint32_t space = msy_space_in(txn, draft->space->number);
    struct msy_cut cut;
    uint64_t entries = 0;
    memset(digest, 0, MESHSYNC_DIGEST_BYTES);
    uint64_t last = 0;
    meshsync_status status = msy_history_last_lsn(txn, &last);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (version == NULL && (spec->secured_lsn == 0 || spec->secured_lsn >= last)) {
        draft->lsn = last;
        status = msy_cut_write(txn, space, UINT64_MAX, out);
        status = status == MESHSYNC_OK ? tag_list_excluded(draft, txn, space, UINT64_MAX) : status;
        return status == MESHSYNC_OK ? msy_collections_digest(txn, space, digest, &entries)
                                     : status;
    }
    if (version != NULL && msy_resolve_is_tag(txn, space, version)) {
        struct msy_tag other;
        status = msy_tag_resolve(txn, space, version, &other, error);
        status =
            status == MESHSYNC_OK ? msy_tag_scope_get(txn, space, &other, &draft->scope) : status;
        msy_buf_reset(&draft->excluded);
        if (status == MESHSYNC_OK) {
            status = msy_buf_append(&draft->excluded, other.excluded.data, other.excluded.len);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        draft->lists_excluded = other.lists_excluded;
        memcpy(digest, other.digest, MESHSYNC_DIGEST_BYTES);
        const size_t start = msy_buf_begin(out);
        (void)msy_mp_put_array(out, other.tips.count);
        (void)msy_buf_append(out, other.tips.items.data, other.tips.items.len);
        return msy_buf_end(out, start);
    }
    msy_cut_init(&cut, &draft->space->node->alloc);
    if (version != NULL) {
        status = msy_resolve_version(txn, space, version, &cut, error);
    } else {
        msy_cut_until(&cut, spec->secured_lsn);
    }
    if (status == MESHSYNC_OK) {
        status = msy_horizon_check_cut(txn, space, MSY_WATERMARKS_HIGHEST, &cut, error);
    }
    if (status == MESHSYNC_OK) {
        draft->lsn = cut.last;
        status = msy_cut_write(txn, space, cut.last, out);
    }
    status = status == MESHSYNC_OK ? tag_list_excluded(draft, txn, space, cut.last) : status;
    if (status == MESHSYNC_OK) {
        status = msy_cut_digest_derive(&cut, txn, space, digest);
    }
    msy_cut_fini(&cut);
    return status;
}

static meshsync_status tag_refuse_taken(const struct tag_draft *draft, meshsync_error *error)
{
    return msy_fail(
        error, MESHSYNC_E_EXISTS,
        draft->old.of[0] == '\0'
            ? "tag \"%s\" exists, and tags never change: use another name or delete it first"
            : "\"%s\" is an alias: use another name for the tag and move the "
              "alias to it",
        draft->name);
}

static meshsync_status tag_fill(struct tag_draft *draft, struct msy_store_txn *txn,
                                const void *user, meshsync_error *error)
{
    const struct tag_spec *spec = (const struct tag_spec *)user;
    struct msy_buf *out = &draft->array;
    uint8_t digest[MESHSYNC_DIGEST_BYTES];
    if (draft->context.len > 0) {
        return tag_refuse_taken(draft, error);
    }
    (void)snprintf(draft->scope.collection, sizeof draft->scope.collection, "%s",
                   spec->scope != NULL ? spec->scope : "");
    size_t start = msy_buf_begin(out);
    (void)msy_mp_put_array(out, 4);
    (void)msy_mp_put_uint(out, 1);
    meshsync_status status = msy_buf_end(out, start);
    const size_t tips = out->len;
    if (status == MESHSYNC_OK) {
        status = tag_put_version(draft, txn, spec, out, digest, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_keep_draft(txn, msy_space_in(txn, draft->space->number),
                                msy_bytes(out->data + tips, out->len - tips), &draft->lineage);
    }
    status = status == MESHSYNC_OK ? draft_renew(draft, txn, spec->version, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (spec->renews != NULL) {
        struct msy_intent renewal;
        size_t at = 0;
        *spec->renews = msy_request_next(&draft->others, &at, &renewal);
    }
    start = msy_buf_begin(out);
    (void)msy_mp_put_bin(out, msy_bytes(digest, sizeof digest));
    (void)msy_mp_put_str(out, msy_key_name(spec->note));
    status = msy_buf_end(out, start);
    return status == MESHSYNC_OK
               ? msy_tag_record_finish(out, draft->lists_excluded, msy_buf_bytes(&draft->excluded),
                                       &draft->scope)
               : status;
}

meshsync_status msy_tag_check_name(const char *name, meshsync_error *error)
{
    meshsync_status status = msy_check_name(name, "tag name", error);
    return status != MESHSYNC_OK || !msy_resolve_is_reserved(name)
               ? status
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "tag name \"%s\" could be a time or a version token: begin it with a "
                          "prefix such as \"v-\"",
                          name);
}

static meshsync_status tag_check_note(const char *note, meshsync_error *error)
{
    const size_t len = strnlen(note, MESHSYNC_TAG_NOTE_BYTES_MAX + 1);
    if (len > MESHSYNC_TAG_NOTE_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the note exceeds %d bytes",
                        MESHSYNC_TAG_NOTE_BYTES_MAX);
    }
    return msy_utf8_valid(msy_bytes(note, len))
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID, "the note is not UTF-8");
}

static meshsync_status tag_check_whole(const struct tag_spec *spec, meshsync_error *error)
{
    enum { LIST_BYTES = 150 }; /* Leaves space for the remedy. */
    const char *list = spec->result->warning;
    return spec->result->files_at_risk == 0 || spec->is_anyway
               ? MESHSYNC_OK
               : msy_fail_because(error, MESHSYNC_E_STATE, MESHSYNC_REASON_TAG_INCOMPLETE,
                                  "no tag was made, because it would lack %.*s%s; remove the "
                                  "cause, or proceed anyway",
                                  LIST_BYTES, list, strlen(list) > LIST_BYTES ? "..." : "");
}

static meshsync_status tag_commit(meshsync_space *space, const void *user, meshsync_error *error)
{
    const struct tag_spec *spec = (const struct tag_spec *)user;
    const meshsync_status status = tag_check_whole(spec, error);
    return status == MESHSYNC_OK
               ? draft_write(space, spec->name, tag_fill, spec, spec->token, error)
               : status;
}

/* Every file was secured before the write, but its node may have gone away since. */
static meshsync_status tag_retract(meshsync_space *handle, const char *name, meshsync_status status,
                                   meshsync_error *error)
{
    meshsync_error deletion;
    if (meshsync_tag_delete(handle, name, NULL, msy_check_inner(&deletion)) != MESHSYNC_OK) {
        return msy_fail(error, status, "delete the tag \"%.64s\", which may lack files: %.130s",
                        name, deletion.message);
    }
    return msy_error_reason(error) == MESHSYNC_REASON_TAG_INCOMPLETE
               ? status
               : msy_fail(error, status, "no tag was made, because its files were not secured: %s",
                          meshsync_strerror(status));
}

static meshsync_status tag_create(meshsync_space *handle, struct tag_spec spec,
                                  meshsync_error *error)
{
    meshsync_space *space = NULL;
    meshsync_error inner = {.status = MESHSYNC_OK};
    bool renews = false;
    spec.renews = &renews;
    spec.token = &spec.result->token;
    spec.note = spec.note == NULL ? "" : spec.note;
    meshsync_status status = msy_check_space(handle, &space, error);
    status = status == MESHSYNC_OK ? msy_tag_check_name(spec.name, error) : status;
    status = status == MESHSYNC_OK ? tag_check_note(spec.note, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_new_tag tag = {.name = spec.name,
                                    .version = spec.version,
                                    .must_be_whole = !spec.is_anyway,
                                    .is_current = spec.version == NULL,
                                    .write = tag_commit,
                                    .user = &spec,
                                    .secured_lsn = &spec.secured_lsn,
                                    .result = spec.result};
    status = msy_files_hooks.tag(space, &tag, &inner);
    /* Deleting the name of a pushed version would still leave that version saved from a prune. So
     * the name stays, and the next visit to the storage supplies its files, or reports it. */
    if (status == MESHSYNC_OK && renews && !spec.is_anyway) {
        spec.result->files_at_risk = 0;
        spec.result->warning[0] = '\0';
    }
    status = status == MESHSYNC_OK ? tag_check_whole(&spec, &inner) : status;
    if (status != MESHSYNC_OK && spec.token->len > 0 && !spec.is_anyway && !renews) {
        status = tag_retract(handle, spec.name, status, &inner);
    }
    if (status == MESHSYNC_OK && spec.version != NULL) {
        meshsync_tag_warn(handle, spec.name);
    }
    return msy_check_forward(status, &inner, "creating the tag", error);
}

meshsync_status meshsync_tag_create(meshsync_space *space, const char *name, const char *version,
                                    const char *note, meshsync_token *token, meshsync_error *error)
{
    meshsync_tag_result result = {.size = sizeof result};
    const meshsync_status status = tag_create(
        space, (struct tag_spec){.name = name, .version = version, .note = note, .result = &result},
        error);
    if (status == MESHSYNC_OK && token != NULL) {
        *token = result.token;
    }
    return status;
}

/* The list leaves space for this text. */
static void tag_introduce_list(const char *name, char *list)
{
    char text[160];
    const size_t len = (size_t)snprintf(
        text, sizeof text,
        "these files may be missing, outdated or unreadable in tag \"%.64s\": ", name);
    memmove(list + len, list, strlen(list) + 1);
    memcpy(list, text, len);
}

static meshsync_status tag_create_reporting(meshsync_space *space, struct tag_spec spec,
                                            meshsync_tag_result *result, meshsync_error *error)
{
    meshsync_tag_result full = {.size = sizeof full};
    meshsync_space *own = NULL;
    spec.result = &full;
    meshsync_status status = msy_check_space(space, &own, error);
    status = status == MESHSYNC_OK ? msy_check_given(result, "result", error) : status;
    status = status == MESHSYNC_OK ? msy_check_result(result, "result", error) : status;
    status = status == MESHSYNC_OK ? tag_create(space, spec, error) : status;
    if (full.files_at_risk > 0) {
        tag_introduce_list(spec.name, full.warning);
    } else if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_status written =
        msy_check_write_sized(result, &full, sizeof full, "result", error);
    return status == MESHSYNC_OK ? written : status;
}

meshsync_status meshsync_tag_create_checked(meshsync_space *space, const char *name,
                                            const char *version, const char *note,
                                            meshsync_tag_result *result, meshsync_error *error)
{
    const struct tag_spec spec = {.name = name, .version = version, .note = note};
    return tag_create_reporting(space, spec, result, error);
}

meshsync_status meshsync_tag_create_anyway(meshsync_space *space, const char *name,
                                           const char *version, const char *note,
                                           meshsync_tag_result *result, meshsync_error *error)
{
    const struct tag_spec spec = {
        .name = name, .version = version, .note = note, .is_anyway = true};
    return tag_create_reporting(space, spec, result, error);
}

/* ---- Aliases ---- */

/* Checks that the alias `name` may point to the tag or alias given by the argument `of`. The chain
 * of aliases must have no cycle and must end at a tag. */
static meshsync_status alias_check(struct msy_store_txn *txn, uint32_t space, const char *name,
                                   const char *of, meshsync_error *error)
{
    char at[MESHSYNC_NAME_BYTES_MAX + 1] = {0};
    struct msy_tag tag;
    memcpy(at, of, strlen(of));
    for (int i = 0; i <= MSY_TAG_ALIASES_MAX && at[0] != '\0'; i++) {
        if (strcmp(at, name) == 0) {
            return msy_fail(error, MESHSYNC_E_INVALID, "the alias \"%s\" would refer to itself",
                            name);
        }
        meshsync_status status = msy_tag_find(txn, space, msy_key_name(at), &tag);
        if (status != MESHSYNC_OK) {
            break; /* msy_tag_resolve() below reports the error. */
        }
        memcpy(at, tag.of, sizeof at);
    }
    return msy_tag_resolve(txn, space, of, &tag, error);
}

static meshsync_status alias_encode(struct tag_draft *draft, const char *of, meshsync_error *error)
{
    const bool alias = draft->exists && draft->old.of[0] != '\0' && !draft->old.clash;
    if (draft->context.len > 0 && !alias) {
        return msy_fail(error, MESHSYNC_E_EXISTS,
                        "\"%s\" is a tag, and tags never change: use another name or delete it "
                        "first",
                        draft->name);
    }
    const size_t start = msy_buf_begin(&draft->array);
    (void)msy_mp_put_array(&draft->array, 2);
    (void)msy_mp_put_uint(&draft->array, 1);
    (void)msy_mp_put_str(&draft->array, msy_key_name(of));
    return msy_buf_end(&draft->array, start);
}

static meshsync_status alias_fill(struct tag_draft *draft, struct msy_store_txn *txn,
                                  const void *user, meshsync_error *error)
{
    const char *of = (const char *)user;
    meshsync_status status = alias_encode(draft, of, error);
    if (status == MESHSYNC_OK) {
        status = alias_check(txn, msy_space_in(txn, draft->space->number), draft->name, of, error);
    }
    return status == MESHSYNC_OK ? draft_renew(draft, txn, of, error) : status;
}

static meshsync_status alias_write(meshsync_space *space, const char *name, const char *of,
                                   bool anyway, meshsync_token *token, meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_tag_check_name(name, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_name(of, "alias target", error);
    }
    if (status == MESHSYNC_OK && !anyway) {
        meshsync_error inner;
        status = msy_tag_check_failures(space, of, msy_check_inner(&inner));
        status = status == MESHSYNC_OK ? status
                                       : msy_fail_from(error, status, &inner, "%s%s",
                                                       status == MESHSYNC_E_REFUSED
                                                           ? "the alias needs \"anyway\", because "
                                                           : "",
                                                       inner.message);
    }
    return status == MESHSYNC_OK ? draft_write(space, name, alias_fill, of, token, error) : status;
}

meshsync_status meshsync_tag_alias(meshsync_space *space, const char *name, const char *of,
                                   meshsync_token *token, meshsync_error *error)
{
    return alias_write(space, name, of, false, token, error);
}

meshsync_status meshsync_tag_alias_anyway(meshsync_space *space, const char *name, const char *of,
                                          meshsync_token *token, meshsync_error *error)
{
    return alias_write(space, name, of, true, token, error);
}

/* ---- Publishing ---- */

struct publish_spec {
    struct tag_spec tag;
    const struct msy_tag_publication *what;
};

static meshsync_status publish_fill_alias(struct tag_draft *draft, struct msy_store_txn *txn,
                                          const void *user, meshsync_error *error)
{
    const struct msy_tag_publication *what = user;
    const meshsync_status status = alias_encode(draft, what->name, error);
    (void)txn;
    return status == MESHSYNC_OK && what->alias_was != NULL &&
                   strcmp(what->alias_was, draft->old.of) != 0
               ? msy_fail(error, MESHSYNC_E_CONFLICT, "\"%s\" has moved in the meantime: try again",
                          draft->name)
               : status;
}

static meshsync_status publish_fill_second(struct tag_draft *draft, struct msy_store_txn *txn,
                                           const void *user, meshsync_error *error)
{
    const struct msy_buf *array = user;
    (void)txn;
    return draft->context.len > 0 ? tag_refuse_taken(draft, error)
                                  : msy_buf_append(&draft->array, array->data, array->len);
}

/* Adds the record of another name to the change, unless `name` is NULL. */
static meshsync_status publish_add_name(struct tag_draft *draft, struct msy_store_txn *txn,
                                        const char *name, draft_fn fill, const void *spec,
                                        meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct tag_draft other;
    if (name == NULL) {
        return MESHSYNC_OK;
    }
    draft_init(&other, draft->space, name);
    meshsync_status status = draft_read(&other, txn, error);
    status = status == MESHSYNC_OK ? fill(&other, txn, spec, error) : status;
    if (status == MESHSYNC_OK) {
        const struct msy_intent intent = draft_intent(&other, path);
        status = msy_request_add(&draft->others, &intent);
    }
    draft_fini(&other);
    return status;
}

static meshsync_status publish_add_record(struct tag_draft *draft,
                                          const struct msy_tag_annotation *record,
                                          meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_intent intent = {
        .type = MSY_INTENT_PUT, .collection = msy_key_name(record->collection), .path = {path, 0}};
    struct msy_buf payload;
    if (record->condition != NULL) {
        intent.condition = (enum meshsync_condition_kind)record->condition->kind;
        intent.context = record->condition->context;
    }
    msy_buf_init(&payload, draft->array.alloc, MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = msy_path_append(path, &intent.path.len, sizeof path, record->key)
                                 ? MESHSYNC_OK
                                 : MESHSYNC_E_LIMIT;
    status = status == MESHSYNC_OK ? msy_value_encode(&record->value, &payload, error) : status;
    intent.payload = msy_buf_bytes(&payload);
    status = status == MESHSYNC_OK ? msy_request_add(&draft->others, &intent) : status;
    msy_buf_fini(&payload);
    return status;
}

static meshsync_status publish_fill(struct tag_draft *draft, struct msy_store_txn *txn,
                                    const void *user, meshsync_error *error)
{
    const struct publish_spec *spec = user;
    const struct msy_tag_publication *what = spec->what;
    meshsync_status status =
        publish_add_name(draft, txn, what->alias, publish_fill_alias, what, error);
    status = status == MESHSYNC_OK ? tag_fill(draft, txn, &spec->tag, error) : status;
    if (status == MESHSYNC_OK) {
        status = publish_add_name(draft, txn, what->second_name, publish_fill_second, &draft->array,
                                  error);
    }
    for (size_t i = 0; i < what->records_count && status == MESHSYNC_OK; i++) {
        status = publish_add_record(draft, &what->records[i], error);
    }
    return status;
}

static meshsync_status publish_commit(meshsync_space *space, const void *user,
                                      meshsync_error *error)
{
    const struct publish_spec *spec = user;
    return draft_write(space, spec->tag.name, publish_fill, spec, spec->tag.token, error);
}

meshsync_status msy_tag_publish(meshsync_space *space, const struct msy_tag_publication *what,
                                meshsync_token *token, meshsync_error *error)
{
    enum { NAMES = 3 };
    const char *const names[NAMES] = {what->name, what->second_name, what->alias};
    const struct publish_spec spec = {{.name = what->name,
                                       .token = token,
                                       .version = what->version,
                                       .scope = what->scope,
                                       .note = what->note == NULL ? "" : what->note},
                                      what};
    const struct msy_new_tag tag = {.name = what->name, .write = publish_commit, .user = &spec};
    meshsync_status status = msy_check_space(space, &space, error);
    for (int i = 0; i < NAMES && status == MESHSYNC_OK; i++) {
        const char *next = names[(i + 1) % NAMES];
        if (names[i] != NULL) {
            status = next != NULL && strcmp(names[i], next) == 0
                         ? msy_fail(error, MESHSYNC_E_EXISTS,
                                    "the name \"%.64s\" is in use: choose another name for the tag",
                                    next)
                         : msy_tag_check_name(names[i], error);
        }
    }
    status = status == MESHSYNC_OK ? tag_check_note(spec.tag.note, error) : status;
    return status == MESHSYNC_OK ? msy_files_hooks.tag(space, &tag, error) : status;
}

/* ---- Deleting ---- */

static meshsync_status delete_fill(struct tag_draft *draft, struct msy_store_txn *txn,
                                   const void *user, meshsync_error *error)
{
    (void)user;
    if (draft->context.len == 0) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "there is no tag or alias \"%s\" here",
                        draft->name);
    }
    return msy_tags_check_aliases(txn, msy_space_in(txn, draft->space->number), &draft->name, 1,
                                  error);
}

meshsync_status meshsync_tag_delete(meshsync_space *space, const char *name, meshsync_token *token,
                                    meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_name(name, "tag name", error);
    }
    return status == MESHSYNC_OK ? draft_write(space, name, delete_fill, NULL, token, error)
                                 : status;
}
