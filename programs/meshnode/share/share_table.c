/* SPDX-License-Identifier: Apache-2.0 */
/* Brings the edits of a file into its shared table: the owner's for 'share', and a writer's for
 * 'clone'. The loader applies the file's difference from a base, so the edits of others survive. */
#include <errno.h>
#include <inttypes.h>
#include <meshsync/catch_up.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"
#include "share/base.h"
#include "share/source.h"
#include "share/table_shape.h"
#include "table/load_base.h"

#define SHARE_JOB "meshnode share" /* In the lineage of the loads. */

enum { SHARE_GUARD_KEYS = 100, SHARE_GUARD_PERCENT = 50 }; /* As for a folder. */
/* The remembered arguments of --date-order and --decimal, each with zeros after it. */
enum { SHARE_ARGUMENT_BYTES = 8, SHARE_NOTATION_BYTES = 2 * SHARE_ARGUMENT_BYTES };

struct table_share {
    struct sharing *sharing;
    struct import import;
    struct table_file file;
    struct table_shape shape;
    struct base_record base;
    uint8_t *fingerprints; /* Of the base. Owned. */
    uint8_t *saved;        /* Those of the file, after the load. Owned. */
    size_t saved_len;
    uint8_t *outdated;       /* The base with the prefix MSY_BASE_OUTDATED, or NULL. Owned. */
    meshsync_column *former; /* Owned. */
    bool may_have_lost; /* True if the node was restored or repaired since it last read the file. */
    char version[BASE_VERSION_BYTES];  /* Of the last commit from this file. */
    char load[MESHSYNC_LOAD_ID_BYTES]; /* The load of that commit, or "". */
    bool replaces;
};

/* Hashes the file with the options that say how to read it. */
static bool edits_hash_file(struct sharing *sharing, uint8_t hash[SHARING_HASH_BYTES])
{
    const bool good = sharing_hash(sharing->fd, hash);
    cli_options options = CLI_OPTIONS(CLI_OPT_KEY, TABLE_FILE_OPTIONS);
    for (; good && *options != CLI_OPT_COUNT; options++) {
        const char *text = NULL;
        for (int i = 0; (text = cli_text_at(&sharing->ctx->args, *options, i)) != NULL; i++) {
            const char *name = cli_option_name(*options);
            crypto_generichash_state state;
            (void)crypto_generichash_init(&state, hash, SHARING_HASH_BYTES, SHARING_HASH_BYTES);
            (void)crypto_generichash_update(&state, (const uint8_t *)name, strlen(name) + 1);
            (void)crypto_generichash_update(&state, (const uint8_t *)text, strlen(text));
            (void)crypto_generichash_final(&state, hash, SHARING_HASH_BYTES);
        }
    }
    return good && lseek(sharing->fd, 0, SEEK_SET) == 0;
}

/* Returns E_END if no other device may write, or may have joined to do so. */
static meshsync_status edits_find_writer(const struct cli_context *ctx, meshsync_error *error)
{
    meshsync_access access = {.size = sizeof access};
    meshsync_invite invite = {.size = sizeof invite};
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    meshsync_status status = meshsync_node_id(ctx->node, self);
    while (status == MESHSYNC_OK &&
           (status = meshsync_access_next(ctx->space, &access, error)) == MESHSYNC_OK) {
        if ((access.rights & MESHSYNC_ACTION_WRITE) != 0 &&
            memcmp(access.device, self, sizeof self) != 0) {
            return MESHSYNC_OK;
        }
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    while (status == MESHSYNC_OK &&
           (invite.open == 0 || (invite.rights & MESHSYNC_ACTION_WRITE) == 0)) {
        status = meshsync_invite_next(ctx->space, &invite, error);
    }
    return status == MESHSYNC_E_UNSUPPORTED ? MESHSYNC_OK : status; /* Any member may write. */
}

/* Sets share->version and share->load, unless the history has no such commit after `since`, which
 * may be "". */
static meshsync_status edits_find_last_load(struct table_share *share, const char *since)
{
    meshsync_space *space = share->import.space;
    meshsync_error *error = &share->sharing->error;
    meshsync_version_position position = {.size = sizeof position};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    meshsync_status status = meshsync_node_id(share->sharing->ctx->node, self);
    if (status == MESHSYNC_OK && since[0] != '\0') {
        status = meshsync_version_locate(space, since, NULL, 0, &position, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_history_open(space, NULL, NULL, &history, error);
    }
    while (status == MESHSYNC_OK && share->version[0] == '\0' &&
           (status = meshsync_history_next(history, &change, error)) == MESHSYNC_OK &&
           change.lsn > position.last) {
        if (!msy_base_is_own(&change, self, share->file.options.lineage)) {
            continue;
        }
        meshsync_token_format(&change.version, share->version);
        for (size_t i = 0; i < change.lineage->notes_count; i++) {
            const meshsync_note *note = &change.lineage->notes[i];
            if (strcmp(note->name, "meshsync.load") == 0) {
                (void)snprintf(share->load, sizeof share->load, "%s", note->text);
            }
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

bool share_may_have_lost(const meshsync_catch_up *gap, const struct file_record *last)
{
    return gap->cause >= MESHSYNC_GAP_RESTORED && gap->since_ms != last->gap_ms;
}

/* Edits that the node has sent and lost would be written again, beside later edits of others. */
static int edits_check_gap(struct table_share *share, const struct file_record *last, bool is_owner)
{
    struct sharing *sharing = share->sharing;
    struct cli_context *ctx = sharing->ctx;
    meshsync_catch_up gap = {.size = sizeof gap};
    const meshsync_status status = meshsync_space_catch_up_get(ctx->space, &gap, &sharing->error);
    share->may_have_lost = share_may_have_lost(&gap, last);
    /* The members and tickets of a backup do not show that no writer has joined since. */
    const bool is_alone = share->may_have_lost && gap.route == MESHSYNC_ROUTE_ALONE;
    /* The members that have answered may be as outdated as the backup. A clone has heard from the
     * owner, through whom the others sync. */
    const bool awaits = is_owner && share->may_have_lost && gap.unheard[0] != '\0' &&
                        gap.route != MESHSYNC_ROUTE_ASSUMED &&
                        edits_find_writer(ctx, NULL) != MESHSYNC_E_END;
    if (status != MESHSYNC_OK || (gap.caught_up != 0 && !is_alone && !awaits) ||
        cli_given(&ctx->args, CLI_OPT_OVERWRITE)) {
        return sharing_check(sharing, status);
    }
    return cli_fail(ctx, MESHSYNC_E_STATE,
                    "this node may have lost edits of the file that others already have; "
                    "let it sync with %s first, as under 'meshnode run "
                    "--shares', or if that is gone, run 'meshnode space caught-up %s --assume'",
                    awaits ? gap.unheard : "another member", meshsync_space_name(ctx->space));
}

/* Tells the loader that the file may have been applied again after the version `since`, and that it
 * may have received the changes up to `received_ms`. */
static int edits_mark_outdated(struct table_share *share, const char *since, uint64_t received_ms)
{
    struct sharing *sharing = share->sharing;
    meshsync_bytes *base = &share->file.options.base;
    meshsync_snapshot *snapshot = NULL;
    const meshsync_status status =
        meshsync_snapshot_open_at(share->import.space, since, &snapshot, &sharing->error);
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_E_FORGOTTEN) {
        return share->file.options.overwrite != 0
                   ? CLI_EXIT_DONE
                   : cli_fail(sharing->ctx, MESHSYNC_E_CONFLICT,
                              "this node may have lost its record of the file's last edits, and "
                              "their history is compacted; compare the file with 'meshnode export "
                              "%s %s', and add --prefer file to apply its edits",
                              meshsync_space_name(share->import.space),
                              sharing->manifest.collection);
    }
    const size_t len = sizeof MSY_BASE_OUTDATED + MSY_BASE_TIME_DIGITS + strlen(since);
    if ((share->outdated = malloc(len + base->len)) == NULL) {
        return no_memory(sharing->ctx);
    }
    (void)snprintf((char *)share->outdated, len, "%s%0*" PRIu64 "%s", MSY_BASE_OUTDATED,
                   MSY_BASE_TIME_DIGITS, received_ms, since);
    if (base->len > 0) {
        memcpy(share->outdated + len, base->data, base->len);
    }
    *base = (meshsync_bytes){share->outdated, len + base->len};
    return sharing_check(sharing, status);
}

/* The base must then pass the load, or a later share would take its values for shared ones. */
static meshsync_status edits_undo_interrupted(struct table_share *share)
{
    struct sharing *sharing = share->sharing;
    const meshsync_undo_selection load = {.size = sizeof load, .load = share->load, .mass = 1};
    const meshsync_status status = meshsync_undo(share->import.space, &load, NULL, &sharing->error);
    memcpy(share->base.version, share->version, sizeof share->version);
    /* Without the history, the load's writes count as edits, which can only cause a conflict. */
    return status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN
               ? base_write(sharing, &share->base, share->file.options.base)
               : status;
}

/* Makes sure that every difference of the table from its base is somebody's edit. */
static int edits_prepare_base(struct table_share *share, bool is_edited)
{
    struct sharing *sharing = share->sharing;
    struct base_record *base = &share->base;
    meshsync_status status = base_read(sharing, base, &share->fingerprints);
    const bool is_old = base->generation == 0;
    if (status != MESHSYNC_OK || cli_given(&sharing->ctx->args, CLI_OPT_OVERWRITE) ||
        (is_old ? !is_edited : base->bytes == 0)) {
        base->is_edited = 0;
        return sharing_check(sharing, status);
    }
    base->is_edited |= is_edited;
    share->file.options.base = (meshsync_bytes){share->fingerprints, base->bytes};
    if ((status = edits_find_last_load(share, base->version)) != MESHSYNC_OK) {
        return sharing_check(sharing, status);
    }
    /* Earlier releases made the table equal the file, so a finished share's version is a base. */
    if (is_old && (!sharing->manifest.ready || share->version[0] == '\0' || share->may_have_lost)) {
        return cli_fail(sharing->ctx, MESHSYNC_E_CONFLICT,
                        "both the file and its table have changed, and the last shared version is "
                        "unknown; 'meshnode export %s %s' shows the table, and --overwrite "
                        "replaces it with the file",
                        meshsync_space_name(share->import.space), sharing->manifest.collection);
    }
    share->file.options.base_version = is_old ? share->version : NULL;
    if (is_old || (!share->may_have_lost && share->load[0] == '\0')) {
        return CLI_EXIT_DONE;
    }
    return share->may_have_lost || sharing->manifest.ready
               ? edits_mark_outdated(share, base->version, 0)
               : sharing_check(sharing, edits_undo_interrupted(share));
}

/* Describes the table, with the former columns that a file with a base may still have. */
static int edits_describe(struct table_share *share)
{
    struct table_file *file = &share->file;
    const int code = table_file_describe(file);
    free(share->former);
    file->load.former = share->former = NULL;
    file->load.former_count = 0;
    if (code != CLI_EXIT_DONE || file->load.table.names_count == 0 ||
        (file->options.base.len == 0 && file->options.base_version == NULL)) {
        return code;
    }
    file->load.former = share->former = calloc(file->load.table.names_count, sizeof *share->former);
    return share->former != NULL &&
                   msy_base_former_columns(file->description, file->options.base, share->former,
                                           &file->load.former_count) == MESHSYNC_OK
               ? CLI_EXIT_DONE
               : no_memory(share->sharing->ctx);
}

/* Gives the table a folder's delete guard once, so that its owner can remove that. */
static meshsync_status edits_set_guard(struct table_share *share, meshsync_policy *policy)
{
    const char *name = share->import.target.collection;
    meshsync_error *error = &share->sharing->error;
    const meshsync_status status =
        meshsync_collection_get_policy(share->import.space, name, policy, error);
    if (status != MESHSYNC_OK || policy->guard_keys != 0 || share->base.load[0] != '\0') {
        return status;
    }
    policy->guard_keys = SHARE_GUARD_KEYS;
    policy->guard_percent = SHARE_GUARD_PERCENT;
    return meshsync_collection_set_policy(share->import.space, name, policy, error);
}

/* A table with another key or other types is replaced only if that loses nothing but types. */
static int edits_plan_replacement(struct table_share *share, const meshsync_policy *policy)
{
    struct cli_context *ctx = share->sharing->ctx;
    const struct table_shape *shape = &share->shape;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error *error = &share->sharing->error;
    meshsync_status status = edits_find_writer(ctx, error);
    share->replaces =
        cli_given(&ctx->args, CLI_OPT_OVERWRITE) ||
        (status == MESHSYNC_E_END && share->base.is_edited == 0 && !shape->loses_booleans);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        status =
            meshsync_collection_find(ctx->space, share->import.target.collection, &info, error);
    }
    if (status != MESHSYNC_OK) {
        return sharing_check(share->sharing, status);
    }
    const uint64_t lost = info.entries > shape->rows ? info.entries - shape->rows : 0;
    const uint64_t percent =
        policy->guard_percent != 0 ? policy->guard_percent : SHARE_GUARD_PERCENT;
    if (share->replaces && share->file.options.mass == 0 && policy->guard_keys != 0 &&
        lost > policy->guard_keys && 100 * lost > percent * info.entries) {
        return cli_fail_because(ctx, MESHSYNC_E_REFUSED, MESHSYNC_REASON_DELETE_GUARD,
                                "the delete guard refuses to replace %" PRIu64 " rows with %" PRIu64
                                "; check the file, or pass --mass",
                                info.entries, shape->rows);
    }
    return share->replaces || !shape->has_other_key
               ? CLI_EXIT_DONE
               : cli_fail(ctx, MESHSYNC_E_CONFLICT,
                          "the file has another key than its table; --overwrite replaces the "
                          "table, which discards the edits of others");
}

static int edits_plan(struct table_share *share)
{
    struct table_shape *shape = &share->shape;
    meshsync_policy policy = {.size = sizeof policy};
    int code = edits_describe(share);
    if (code != CLI_EXIT_DONE || share->file.load.creates) {
        return code;
    }
    code = table_shape_find(shape, &share->file);
    code = code == CLI_EXIT_DONE ? sharing_check(share->sharing, edits_set_guard(share, &policy))
                                 : code;
    return code == CLI_EXIT_DONE && (shape->has_other_key || shape->has_other_types)
               ? edits_plan_replacement(share, &policy)
               : code;
}

static int edits_reshape(struct table_share *share)
{
    struct sharing *sharing = share->sharing;
    struct table_file *file = &share->file;
    const meshsync_drop_options drop = {
        .size = sizeof drop, .lineage = file->options.lineage, .mass = 1};
    meshsync_status status = MESHSYNC_OK;
    if (share->replaces || file->load.creates) {
        /* From here on, a repeat must not take the missing rows for deletions by others. */
        file->options.base = (meshsync_bytes){NULL, 0};
        file->options.base_version = NULL;
        share->base.is_edited = 0;
        status = base_write(sharing, &share->base, file->options.base);
    } else {
        file->load.chosen = share->shape.wider_count > 0 ? share->shape.columns : NULL;
        file->load.chosen_count = share->shape.wider_count;
        file->widens = file->load.chosen_count > 0;
    }
    if (status == MESHSYNC_OK && share->replaces) {
        status = meshsync_table_drop(share->import.space, sharing->manifest.collection, &drop, NULL,
                                     &sharing->error);
    }
    return status == MESHSYNC_OK ? edits_describe(share) : sharing_check(sharing, status);
}

static int32_t edits_keep_fingerprints(void *user, meshsync_bytes fingerprints)
{
    struct table_share *share = user;
    uint8_t *copy = malloc(fingerprints.len + 1);
    if (copy == NULL) {
        return 1;
    }
    memcpy(copy, fingerprints.data, fingerprints.len);
    free(share->saved);
    share->saved = copy;
    share->saved_len = fingerprints.len;
    return 0;
}

static void edits_report(struct table_share *share, const char *verb)
{
    struct cli_context *ctx = share->sharing->ctx;
    const meshsync_load_report *report = &share->file.report;
    char digits[3][32];
    import_conclude(&share->import);
    for (size_t i = 0; i < share->file.load.chosen_count; i++) {
        const meshsync_column *column = &share->file.load.chosen[i];
        if (column->type.kind == MESHSYNC_KIND_STR) {
            cli_warn(ctx, "column '%s' is now text, because not all its values fit its former type",
                     column->name);
        }
    }
    if (report->kept > 0) {
        cli_warn(ctx, "rows that the file lacks stay, because others have edited them: %s",
                 group_digits(report->kept, digits[0]));
    }
    if (!ctx->json) {
        io_errf(&ctx->io, "%s: %s row%s added, %s changed, %s removed.\n", verb,
                group_digits(report->added, digits[0]), plural_s(report->added),
                group_digits(report->changed, digits[1]), group_digits(report->removed, digits[2]));
    }
}

/* Moves the base to the newest change, which is the load's last one or follows it. */
static meshsync_status edits_note_version(struct table_share *share)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_error *error = &share->sharing->error;
    meshsync_status status =
        meshsync_history_open(share->import.space, NULL, NULL, &history, error);
    status = status == MESHSYNC_OK ? meshsync_history_next(history, &change, error) : status;
    if (status == MESHSYNC_OK) {
        meshsync_token_format(&change.version, share->base.version);
    }
    meshsync_history_close(history);
    return status;
}

static int edits_load(struct table_share *share)
{
    struct sharing *sharing = share->sharing;
    struct table_file *file = &share->file;
    const bool was_ready = sharing->manifest.ready;
    meshsync_policy policy = {.size = sizeof policy};
    int code = sharing_check(sharing, manifest_write(sharing, false));
    code = code == CLI_EXIT_DONE ? edits_reshape(share) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    file->options.save_base = edits_keep_fingerprints;
    file->options.save_user = share;
    meshsync_status status = table_file_load(file);
    if (status != MESHSYNC_OK) {
        if (was_ready && !share->replaces && file->report.commits == 0) {
            (void)manifest_write(sharing, true); /* Clones otherwise wait for the next share. */
        }
        const bool by_types = share->shape.has_other_types && status != MESHSYNC_E_REFUSED &&
                              status != MESHSYNC_E_CONFLICT;
        return table_file_fail(file, status,
                               by_types ? "; --overwrite replaces the table with the file's types, "
                                          "which discards the edits of others"
                                        : "");
    }
    if (sharing->is_new && file->report.rows == 0) {
        return cli_fail(sharing->ctx, MESHSYNC_E_INVALID, "the file has no rows; add at least one");
    }
    status = edits_set_guard(share, &policy);
    memcpy(share->base.load, file->report.id, sizeof share->base.load);
    status = status == MESHSYNC_OK ? edits_note_version(share) : status;
    if (status == MESHSYNC_OK) {
        status =
            base_write(sharing, &share->base, (meshsync_bytes){share->saved, share->saved_len});
    }
    return sharing_check(sharing, status);
}

static int edits_open(struct table_share *share, const char *name, struct reader_input input)
{
    struct cli_context *ctx = share->sharing->ctx;
    share->import.ctx = ctx;
    share->import.space = ctx->space;
    share->import.target.collection = share->sharing->manifest.collection;
    share->file = (struct table_file){.import = &share->import, .load.input.fd = -1};
    int code = import_open(&share->import, name, input);
    code = code == CLI_EXIT_DONE ? table_file_open(&share->file) : code;
    share->file.options.mirror = 1;
    share->file.options.overwrite = cli_given(&ctx->args, CLI_OPT_PREFER_FILE);
    return code;
}

static void edits_close(struct table_share *share)
{
    table_shape_fini(&share->shape);
    table_file_close(&share->file);
    import_close(&share->import);
    free(share->fingerprints);
    free(share->saved);
    free(share->outdated);
    free(share->former);
}

static int edits_share(struct table_share *share, bool is_edited, const struct file_record *last,
                       struct file_record *now)
{
    static const meshsync_lineage lineage = {.size = sizeof lineage, .job = SHARE_JOB};
    struct sharing *sharing = share->sharing;
    const meshsync_load_report *report = &share->file.report;
    const struct msy_source source = source_of(sharing);
    struct msy_share_marks marks;
    int code = edits_open(share, sharing->ctx->args.argv[0], io_input(&sharing->ctx->io));
    share->file.options.lineage = &lineage;
    code = code == CLI_EXIT_DONE ? sharing_check(sharing, source_mark(sharing, &marks)) : code;
    code = code == CLI_EXIT_DONE ? edits_check_gap(share, last, true) : code;
    code = code == CLI_EXIT_DONE ? edits_prepare_base(share, is_edited) : code;
    code = code == CLI_EXIT_DONE ? edits_plan(share) : code;
    code = code == CLI_EXIT_DONE ? edits_load(share) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    edits_report(share, "Shared");
    sharing->update =
        (struct update){.unit = "row", .counts = {report->added, report->changed, report->removed}};
    meshsync_status status = sharing_digest(sharing, sharing->manifest.collection, now->other);
    status = status == MESHSYNC_OK ? file_record_write(sharing, now) : status;
    /* A file that differs from its table may still have erased values, so 'erase' must list it. */
    if (status == MESHSYNC_OK) {
        status = msy_source_note_copy(&source, sharing->path, true,
                                      share->base.is_edited == 0 ? &marks : NULL);
    }
    return sharing_check(sharing, status == MESHSYNC_OK ? manifest_write(sharing, true) : status);
}

static int edits_share_if_changed(struct sharing *sharing)
{
    static const uint8_t never[SHARING_HASH_BYTES] = {0};
    struct cli_context *ctx = sharing->ctx;
    struct table_share share = {.sharing = sharing};
    struct file_record last;
    struct file_record now;
    if (!edits_hash_file(sharing, now.file)) {
        return cli_fail(ctx, MESHSYNC_E_IO, "cannot read %s: %s", sharing->path, strerror(errno));
    }
    meshsync_status status = file_record_read(sharing, &last);
    if (status == MESHSYNC_OK) {
        status = sharing_digest(sharing, sharing->manifest.collection, now.other);
    }
    if (status != MESHSYNC_OK) {
        return sharing_check(sharing, status);
    }
    const bool is_edited = memcmp(last.other, never, sizeof never) != 0 &&
                           memcmp(last.other, now.other, sizeof now.other) != 0;
    if (sharing->manifest.ready && !cli_given(&ctx->args, CLI_OPT_OVERWRITE) &&
        memcmp(last.file, now.file, sizeof now.file) == 0) {
        if (is_edited) {
            cli_warn(ctx, "the table has changed since the file was shared, and clones get the "
                          "table; --overwrite replaces it with the file");
        }
        sharing->update.unit = "row";
        return CLI_EXIT_DONE;
    }
    const int code = edits_share(&share, is_edited, &last, &now);
    edits_close(&share);
    return code;
}

/* The values of a file may not show their notation, so its options apply until they are given
 * again. Adds the remembered ones to the command, and the given ones to the record. */
static meshsync_status edits_recall_notation(struct sharing *sharing, char *remembered)
{
    static const enum cli_option options[] = {CLI_OPT_DATE_ORDER, CLI_OPT_DECIMAL};
    struct cli_args *args = &sharing->ctx->args;
    const meshsync_bytes id = {meshsync_space_id(sharing->ctx->space), MESHSYNC_SPACE_ID_BYTES};
    const meshsync_status status =
        local_record_read(sharing, "notations", id, remembered, SHARE_NOTATION_BYTES);
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        char *text = remembered + i * SHARE_ARGUMENT_BYTES;
        if (cli_given(args, options[i])) {
            (void)snprintf(text, SHARE_ARGUMENT_BYTES, "%s", cli_text(args, options[i]));
        } else if (text[0] != '\0' && args->given_count < CLI_GIVEN_MAX) {
            args->given[args->given_count++] = (struct cli_use){options[i], text, NULL};
        }
    }
    return status;
}

int share_table(struct sharing *sharing)
{
    const meshsync_bytes id = {meshsync_space_id(sharing->ctx->space), MESHSYNC_SPACE_ID_BYTES};
    const int given_count = sharing->ctx->args.given_count;
    char notation[SHARE_NOTATION_BYTES] = "";
    int code = sharing_check(sharing, edits_recall_notation(sharing, notation));
    const bool is_given = notation[0] != '\0' || notation[SHARE_ARGUMENT_BYTES] != '\0';
    code = code == CLI_EXIT_DONE ? edits_share_if_changed(sharing) : code;
    sharing->ctx->args.given_count = given_count;
    const meshsync_bytes record = {(const uint8_t *)notation, sizeof notation};
    return code == CLI_EXIT_DONE && is_given
               ? sharing_check(sharing, local_record_write(sharing, "notations", id, record))
               : code;
}

static ssize_t edits_read(void *fd, void *data, size_t len)
{
    return io_read_fd(*(const int *)fd, data, len);
}

int share_table_send(struct sharing *sharing, int fd, const char *version, uint64_t received_ms,
                     const struct file_record *last)
{
    uint8_t hash[crypto_generichash_BYTES_MIN];
    char run[2 * sizeof hash + 1]; /* Tells this copy's commits from those of the node's others. */
    const meshsync_lineage lineage = {.size = sizeof lineage, .job = "meshnode clone", .run = run};
    struct table_share share = {.sharing = sharing};
    (void)crypto_generichash(hash, sizeof hash, (const uint8_t *)sharing->path,
                             strlen(sharing->path), NULL, 0);
    (void)sodium_bin2hex(run, sizeof run, hash, sizeof hash);
    if (import_format(sharing->ctx, sharing->path) == NULL) {
        share.import.format = sharing->manifest.format;
    }
    int code = edits_open(&share, sharing->path, (struct reader_input){edits_read, &fd, 0});
    share.file.load.exported = false;
    share.file.options.lineage = &lineage;
    share.file.options.base_version = version;
    code = code == CLI_EXIT_DONE ? edits_check_gap(&share, last, false) : code;
    code = code == CLI_EXIT_DONE ? sharing_check(sharing, edits_find_last_load(&share, version))
                                 : code;
    if (code == CLI_EXIT_DONE && (share.may_have_lost || share.load[0] != '\0')) {
        code = edits_mark_outdated(&share, version, received_ms);
    }
    code = code == CLI_EXIT_DONE ? edits_describe(&share) : code;
    const meshsync_status status =
        code == CLI_EXIT_DONE ? table_file_load(&share.file) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        code = table_file_fail(&share.file, status,
                               "; the edits of this copy were not sent: correct it, or move "
                               "it away to get a new copy");
    } else if (code == CLI_EXIT_DONE) {
        edits_report(&share, "Your edits");
    }
    edits_close(&share);
    return code;
}
