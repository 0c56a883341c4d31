/* SPDX-License-Identifier: Apache-2.0 */
/* Results go to standard output. Notes, and the causes of a failure, go to standard error. */
#include "versions/report.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "escape.h"
#include "home_paths.h"
#include "reader/remedies.h"
#include "remedies.h"
#include "values/values.h"
#include "versions/versions.h"

enum {
    REPORT_FAULTS_MAX = 20, /* Keeps the error itself on the screen. */
    REPORT_LABEL_BYTES = 512,
    REPORT_LINE_BYTES = 4096
};

static const char *report_change(const meshsync_workcopy_file *file)
{
    static const char *const names[] = {"unknown",  "added",  "modified", "removed",
                                        "conflict", "erased", "outside",  "withheld"};
    return names[(size_t)file->change < sizeof names / sizeof names[0] ? file->change : 0];
}

static bool report_is(const meshsync_workcopy_version *version, meshsync_workcopy_mark mark)
{
    return (version->marks & mark) != 0;
}

static const char *report_note(const struct cli_context *ctx, const char *note,
                               char out[REPORT_LINE_BYTES])
{
    return spell_remedies(note, SPELLING_FLAGS, ctx->command->name, out, REPORT_LINE_BYTES);
}

/* ---- JSON. Each function returns NULL if memory ran out. ---- */

static json_t *report_text(const char *text)
{
    return json_of_bytes(meshsync_bytes_of(text));
}

static json_t *report_id(const char *id)
{
    return id[0] != '\0' ? report_text(id) : json_null();
}

static json_t *report_append(json_t *list, json_t *item)
{
    if (json_array_append_new(list, item) != 0) {
        json_decref(list);
        return NULL;
    }
    return list;
}

static json_t *report_texts(const char *const *texts, size_t count)
{
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        list = report_append(list, report_text(texts[i]));
    }
    return list;
}

static json_t *report_version_json(const meshsync_workcopy_version *version)
{
    return json_pack(
        "{s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:b,s:b,s:b}", "id", report_text(version->id), "tags",
        report_texts(version->tags, version->tags_count), "parents",
        report_texts(version->parents, version->parents_count), "message",
        report_text(version->message), "author", report_text(version->author), "time_ms",
        json_of_u64(version->time_ms), "files", json_of_u64(version->files), "bytes",
        json_of_u64(version->bytes), "main", report_is(version, MESHSYNC_WORKCOPY_IS_MAIN), "head",
        report_is(version, MESHSYNC_WORKCOPY_IS_HEAD), "detached",
        report_is(version, MESHSYNC_WORKCOPY_IS_DETACHED));
}

static json_t *report_versions_json(const meshsync_workcopy_report *report)
{
    json_t *list = json_array();
    for (size_t i = 0; i < report->versions_count; i++) {
        list = report_append(list, report_version_json(report->versions[i]));
    }
    return list;
}

static const char *report_other_name(const meshsync_workcopy_report *report, size_t index)
{
    return report->renames != NULL && report->renames[index][0] != '\0' ? report->renames[index]
                                                                        : NULL;
}

static json_t *report_file_json(const meshsync_workcopy_report *report, size_t index)
{
    const meshsync_workcopy_file *file = &report->files[index];
    const char *other = report_other_name(report, index);
    return json_pack("{s:o,s:s,s:o,s:o,s:o*}", "path", report_text(file->path), "change",
                     report_change(file), "bytes_before", json_of_u64(file->bytes_before), "bytes",
                     json_of_u64(file->bytes),
                     file->change == MESHSYNC_WORKCOPY_ADDED ? "renamed_from" : "renamed_to",
                     other != NULL ? report_text(other) : NULL);
}

/* A status may list millions of files, so no array holds them all. */
static bool report_files_json(struct cli_context *ctx, const meshsync_workcopy_report *report)
{
    for (size_t i = 0; i < report->files_count; i++) {
        json_t *file = report_file_json(report, i);
        if (file == NULL) {
            return false;
        }
        io_text(&ctx->io, i > 0 ? "," : "");
        json_print(&ctx->io, file);
        json_decref(file);
    }
    return true;
}

static bool report_summary_json(struct cli_context *ctx, const meshsync_workcopy_report *report)
{
    char note[REPORT_LINE_BYTES];
    json_t *notes = json_array();
    for (size_t i = 0; i < report->notes_count; i++) {
        notes = report_append(notes, report_text(report_note(ctx, report->notes[i], note)));
    }
    json_t *json =
        json_pack("{s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:b,s:o,s:b,s:o,s:o}", "path",
                  report_text(report->path), "version", report_id(report->version), "pinned",
                  report_id(report->pinned), "latest", report_id(report->latest), "heads",
                  json_of_u64(report->heads), "added", json_of_u64(report->added), "modified",
                  json_of_u64(report->modified), "removed", json_of_u64(report->removed), "bytes",
                  json_of_u64(report->bytes), "created", report->created != 0, "copies",
                  json_of_u64(report->copies), "interrupted", report->interrupted != 0, "notes",
                  notes, "versions", report_versions_json(report));
    char *members = json_dumps(json, JSON_COMPACT | JSON_EMBED);
    json_decref(json);
    if (members == NULL) {
        return false;
    }
    io_text(&ctx->io, "{");
    io_text(&ctx->io, members);
    io_text(&ctx->io, ",\"files\":[");
    free(members);
    const bool good = report_files_json(ctx, report);
    io_text(&ctx->io, "]}\n");
    return good;
}

static bool report_json(struct cli_context *ctx, enum path_report_kind kind,
                        const meshsync_workcopy_report *report)
{
    char note[REPORT_LINE_BYTES];
    bool good = true;
    if (kind != PATH_REPORT_LOG && kind != PATH_REPORT_DIFF && kind != PATH_REPORT_READ) {
        return report_summary_json(ctx, report);
    }
    for (size_t i = 0; good && kind == PATH_REPORT_LOG && i < report->versions_count; i++) {
        json_t *line = report_version_json(report->versions[i]);
        good = report->collection[0] == '\0' ||
               json_put(line, "collection", report_text(report->collection));
        good = json_line(ctx, line) && good;
    }
    for (size_t i = 0; good && kind == PATH_REPORT_DIFF && i < report->files_count; i++) {
        good = json_line(ctx, report_file_json(report, i));
    }
    if (good && report->patch[0] != '\0') {
        good = json_line(ctx, json_pack("{s:o}", "patch", report_text(report->patch)));
    }
    for (size_t i = 0; i < report->notes_count; i++) {
        cli_warn(ctx, "%s", report_note(ctx, report->notes[i], note));
    }
    return good;
}

/* ---- Text ---- */

/* Formats "push-0123456789abcdef (v1, main)". Returns out. */
static const char *report_label(const meshsync_workcopy_version *version,
                                char out[REPORT_LABEL_BYTES])
{
    const char *mark = report_is(version, MESHSYNC_WORKCOPY_IS_MAIN)       ? "main"
                       : report_is(version, MESHSYNC_WORKCOPY_IS_HEAD)     ? "head"
                       : report_is(version, MESHSYNC_WORKCOPY_IS_DETACHED) ? "detached"
                                                                           : NULL;
    const size_t count = version->tags_count + (mark != NULL);
    (void)snprintf(out, REPORT_LABEL_BYTES, "%s", version->id);
    for (size_t i = 0; i < count; i++) {
        const size_t len = strlen(out);
        (void)snprintf(out + len, REPORT_LABEL_BYTES - len, "%s%s%s", i == 0 ? " (" : ", ",
                       i < version->tags_count ? version->tags[i] : mark,
                       i + 1 == count ? ")" : "");
    }
    return out;
}

static const char *report_base(const meshsync_workcopy_report *report, char out[REPORT_LABEL_BYTES])
{
    for (size_t i = 0; i < report->versions_count; i++) {
        if (strcmp(report->versions[i]->id, report->version) == 0) {
            return report_label(report->versions[i], out);
        }
    }
    return report->version[0] != '\0' ? report->version : "no version";
}

void path_report_versions(struct cli_context *ctx, enum io_stream stream,
                          const meshsync_workcopy_report *report)
{
    for (size_t i = 0; i < report->versions_count; i++) {
        const meshsync_workcopy_version *version = report->versions[i];
        const time_t seconds = (time_t)(version->time_ms / 1000);
        char label[REPORT_LABEL_BYTES];
        char text[3][32] = {"?"};
        struct tm utc;
        if (gmtime_r(&seconds, &utc) != NULL) {
            (void)strftime(text[0], sizeof text[0], "%Y-%m-%d %H:%M UTC", &utc);
        }
        (stream == IO_OUT ? io_printf : io_errf)(
            &ctx->io, "%s%s  %s  %s  %s file%s, %s%s%s\n", stream == IO_OUT ? "" : "  ",
            report_label(version, label), text[0], version->author,
            group_digits(version->files, text[1]), plural_s(version->files),
            show_bytes(version->bytes, text[2]), version->message[0] != '\0' ? "  " : "",
            version->message);
    }
}

static void report_files(struct cli_context *ctx, const meshsync_workcopy_report *report)
{
    for (size_t i = 0; i < report->files_count; i++) {
        const meshsync_workcopy_file *file = &report->files[i];
        const char *other = report_other_name(report, i);
        if (other == NULL) {
            io_printf(&ctx->io, "%-8s  %s\n", report_change(file), file->path);
        } else if (file->change == MESHSYNC_WORKCOPY_ADDED) {
            io_printf(&ctx->io, "renamed   %s -> %s\n", other, file->path);
        }
    }
    io_out(&ctx->io, report->patch, strlen(report->patch));
}

static void report_faults(struct cli_context *ctx, const meshsync_workcopy_report *report)
{
    for (size_t i = 0; i < report->files_count && i < REPORT_FAULTS_MAX; i++) {
        io_errf(&ctx->io, "  %-8s  %s\n", report_change(&report->files[i]), report->files[i].path);
    }
    if (report->files_count > REPORT_FAULTS_MAX) {
        io_err(&ctx->io, "  and more; --json lists up to 1,000\n");
    }
}

static char report_told[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /* The last note that was not delayed. */

void path_report_note_now(struct cli_context *ctx, const char *note)
{
    (void)snprintf(report_told, sizeof report_told, "%s", note);
    io_errf(&ctx->io, "note: %s\n", note);
    io_flush(&ctx->io);
}

static void report_notes(struct cli_context *ctx, const meshsync_workcopy_report *report)
{
    char note[REPORT_LINE_BYTES];
    io_flush(&ctx->io);
    for (size_t i = 0; i < report->notes_count; i++) {
        if (strcmp(report->notes[i], report_told) != 0) {
            io_errf(&ctx->io, "note: %s\n", report_note(ctx, report->notes[i], note));
        }
    }
}

static void report_summary(struct cli_context *ctx, const char *verb,
                           const meshsync_workcopy_report *report)
{
    char label[REPORT_LABEL_BYTES];
    char text[4][32];
    io_printf(&ctx->io, "%s %s %s: ", report->path, verb, report_base(report, label));
    if (report->added + report->modified + report->removed == 0) {
        io_text(&ctx->io, "no changes\n");
    } else {
        io_printf(&ctx->io, "%s added, %s modified, %s removed (%s)\n",
                  group_digits(report->added, text[0]), group_digits(report->modified, text[1]),
                  group_digits(report->removed, text[2]), show_bytes(report->bytes, text[3]));
    }
}

static void report_fetched(struct cli_context *ctx, const meshsync_workcopy_report *report)
{
    char label[REPORT_LABEL_BYTES];
    char text[2][32];
    io_printf(&ctx->io, "%s has %s in the cache: %s added (%s)\n", report->path,
              report->versions_count > 0 ? report_label(report->versions[0], label) : "the version",
              group_digits(report->added, text[0]), show_bytes(report->bytes, text[1]));
}

static void report_pruned(struct cli_context *ctx, const meshsync_workcopy_report *report)
{
    char size[32];
    const bool is_dry = cli_given(&ctx->args, CLI_OPT_DRY_RUN);
    path_report_versions(ctx, IO_OUT, report);
    io_printf(&ctx->io, "%s %zu version%s of %s%s%s\n", is_dry ? "would prune" : "pruned",
              report->versions_count, plural_s(report->versions_count), report->path,
              is_dry ? "" : ", and freed ", is_dry ? "" : show_bytes(report->bytes, size));
}

int path_report_print(struct cli_context *ctx, enum path_report_kind kind,
                      const meshsync_workcopy_report *report)
{
    if (ctx->json) {
        return report_json(ctx, kind, report) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    switch (kind) {
    case PATH_REPORT_PROJECT:
        io_printf(&ctx->io,
                  report->created != 0 ? "created the project '%s'; commit %s, and push its paths\n"
                                       : "the project '%s' is in %s\n",
                  report->space, report->path);
        break;
    case PATH_REPORT_PUSH:
        report_summary(ctx, report->created != 0 ? "is pushed as" : "is already pushed as", report);
        break;
    case PATH_REPORT_PULL:
        if (cli_given(&ctx->args, CLI_OPT_FETCH)) {
            report_fetched(ctx, report);
        } else if (strcmp(path_file_name(report->path), VERSIONS_PROJECT) == 0) {
            io_printf(&ctx->io, "joined the project '%s', which has no pins here yet\n",
                      report->space);
        } else if (report->pinned[0] == '\0') {
            char digits[32];
            io_printf(&ctx->io, "%s has no pin any more: %s removed\n", report->path,
                      group_digits(report->removed, digits));
        } else {
            report_summary(ctx, "is at", report);
        }
        break;
    case PATH_REPORT_STATUS:
        report_summary(ctx, "is based on", report);
        report_files(ctx, report);
        break;
    case PATH_REPORT_LOG: path_report_versions(ctx, IO_OUT, report); break;
    case PATH_REPORT_DIFF: report_files(ctx, report); break;
    case PATH_REPORT_PRUNE: report_pruned(ctx, report); break;
    case PATH_REPORT_READ: break;
    }
    report_notes(ctx, report);
    if (kind == PATH_REPORT_PUSH || kind == PATH_REPORT_PULL) {
        report_faults(ctx, report);
    }
    return CLI_EXIT_DONE;
}

/* ---- Failures ---- */

static bool report_fail_json(struct cli_context *ctx, const meshsync_error *error,
                             const meshsync_workcopy_report *report)
{
    char *message = message_with_remedy(ctx, error);
    char *escaped = message != NULL ? escape_line(message) : NULL;
    json_t *files = json_array();
    for (size_t i = 0; i < report->files_count; i++) {
        files = report_append(files, report_file_json(report, i));
    }
    json_t *json = json_pack("{s:{s:i,s:s,s:s*,s:s,s:o,s:o,s:o}}", "error", "code", error->status,
                             "name", meshsync_status_name(error->status), "reason",
                             cli_reason_name(meshsync_error_reason(error)), "message", escaped,
                             "path", report_text(report->path), "files", files, "versions",
                             report_versions_json(report));
    char *line = json_dumps(json, JSON_COMPACT);
    const bool good = line != NULL;
    if (good) {
        io_errf(&ctx->io, "%s\n", line);
    }
    free(line);
    json_decref(json);
    free(escaped);
    free(message);
    return good;
}

int path_report_fail(struct cli_context *ctx, const meshsync_error *error,
                     const meshsync_workcopy_report *report)
{
    ctx->status = error->status;
    ctx->reason = meshsync_error_reason(error);
    if (report == NULL || !ctx->json || !report_fail_json(ctx, error, report)) {
        (void)cli_error(ctx, error->status, error);
    }
    if (report != NULL && !ctx->json) {
        report_faults(ctx, report);
        if (error->status == MESHSYNC_E_CONFLICT && report->files_count == 0) {
            path_report_versions(ctx, IO_ERR, report);
        }
        report_notes(ctx, report);
    }
    /* These commands wait only for other machines. */
    return error->status == MESHSYNC_E_TIMEOUT ? CLI_EXIT_UNREACHABLE
                                               : cli_exit_code(error->status);
}
