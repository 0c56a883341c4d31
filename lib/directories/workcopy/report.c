/* SPDX-License-Identifier: Apache-2.0 */
/* Owns the memory of reports, and fills in their lists. */
#include "workcopy/report.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/arena.h"
#include "base/dynamic_array.h"

enum { REPORT_PROBLEMS_MAX = 1000, REPORT_NOTE_BYTES_MAX = 1024, REPORT_TAGS_MAX = 256 };

struct report {
    meshsync_workcopy_report shown;
    struct msy_alloc alloc; /* The report outlives the node and its allocator. */
    struct msy_arena arena;
    meshsync_workcopy_file *files;
    const meshsync_workcopy_version **versions;
    const char **notes;
    const char *recovery_file;
    uint32_t files_cap, versions_cap, notes_cap;
    bool has_failed;
};

meshsync_workcopy_report *msy_wc_report_new(void)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct report *report = msy_new(&alloc, sizeof *report);
    if (report == NULL) {
        return NULL;
    }
    report->alloc = alloc;
    msy_arena_init(&report->arena, &report->alloc);
    meshsync_workcopy_report *shown = &report->shown;
    shown->size = sizeof *shown;
    shown->path = shown->directory = shown->space = shown->collection = "";
    shown->version = shown->pinned = shown->latest = shown->patch = "";
    return shown;
}

void meshsync_workcopy_report_free(meshsync_workcopy_report *report)
{
    while (report != NULL) {
        struct report *own = (struct report *)report;
        memcpy(&report, &own->shown.next, sizeof(void *)); /* It is constant only for callers. */
        msy_arena_fini(&own->arena);
        struct msy_alloc alloc = own->alloc;
        msy_free(&alloc, own->files, own->files_cap * sizeof *own->files);
        msy_free(&alloc, own->versions, own->versions_cap * sizeof(void *));
        msy_free(&alloc, own->notes, own->notes_cap * sizeof *own->notes);
        msy_free(&alloc, own, sizeof *own);
    }
}

meshsync_status msy_wc_report_status(const meshsync_workcopy_report *report)
{
    return ((const struct report *)report)->has_failed ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
}

void *msy_wc_report_take(struct msy_wc_call *call, size_t size)
{
    struct report *own = (struct report *)call->report;
    void *taken = msy_arena_take(&own->arena, size);
    own->has_failed = own->has_failed || taken == NULL;
    return taken;
}

static bool report_grow(struct report *own, void *array, uint32_t *cap, size_t count, size_t size)
{
    own->has_failed =
        own->has_failed || !msy_array_grow(&own->alloc, array, cap, (uint32_t)count + 1, size);
    return !own->has_failed;
}

const char *msy_wc_report_text(struct msy_wc_call *call, const char *text)
{
    const size_t size = strlen(text) + 1;
    char *copy = msy_wc_report_take(call, size);
    return copy != NULL ? memcpy(copy, text, size) : "";
}

static void report_add_note(struct report *own, const char *text)
{
    char *copy = msy_arena_take(&own->arena, strlen(text) + 1);
    own->has_failed = own->has_failed || copy == NULL;
    if (copy != NULL &&
        report_grow(own, &own->notes, &own->notes_cap, own->shown.notes_count, sizeof(char *))) {
        own->notes[own->shown.notes_count++] = memcpy(copy, text, strlen(text) + 1);
        own->shown.notes = own->notes;
    }
}

void msy_wc_report_replace(meshsync_workcopy_report **report, meshsync_workcopy_report *next)
{
    for (size_t i = 0; next != NULL && i < (*report)->notes_count; i++) {
        bool has = false;
        for (size_t j = 0; j < next->notes_count; j++) {
            has = has || strcmp(next->notes[j], (*report)->notes[i]) == 0;
        }
        if (!has) {
            report_add_note((struct report *)next, (*report)->notes[i]);
        }
    }
    meshsync_workcopy_report_free(*report);
    *report = next;
}

void msy_wc_note(struct msy_wc_call *call, const char *format, ...)
{
    char text[REPORT_NOTE_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    report_add_note((struct report *)call->report, text);
}

void msy_wc_note_recovery_file(struct msy_wc_call *call, const char *path)
{
    struct report *own = (struct report *)call->report;
    char shown[REPORT_NOTE_BYTES_MAX / 2];
    const char *copy = msy_wc_report_text(call, path);
    msy_text_escape(path, shown, sizeof shown);
    msy_wc_note(call,
                "the recovery key of %s is in %s; move that file off this machine, for example "
                "into your team's password manager: it restores access if this machine is lost, "
                "and gives full control to anyone who has it",
                call->shown, shown);
    own->recovery_file = own->has_failed ? NULL : copy;
}

const char *msy_wc_report_recovery_file(const meshsync_workcopy_report *report)
{
    return ((const struct report *)report)->recovery_file;
}

static void report_list(struct msy_wc_call *call, meshsync_workcopy_file file)
{
    struct report *own = (struct report *)call->report;
    if (report_grow(own, &own->files, &own->files_cap, own->shown.files_count, sizeof file)) {
        file.path = msy_wc_report_text(call, file.path);
        own->files[own->shown.files_count++] = file;
        own->shown.files = own->files;
    }
}

void msy_wc_report_file(struct msy_wc_call *call, const struct msy_wc_entry *entry,
                        meshsync_workcopy_change change)
{
    if (call->report->files_count < REPORT_PROBLEMS_MAX) {
        report_list(call, (meshsync_workcopy_file){entry->path, 0, entry->root.size,
                                                   (int32_t)change, (int32_t)entry->kind});
    }
}

void msy_wc_report_change(struct msy_wc_call *call, const struct msy_wc_entry *before,
                          const struct msy_wc_entry *after, bool is_listed)
{
    const struct msy_wc_entry *either = after != NULL ? after : before;
    if (either == NULL || msy_wc_entry_equal(before, after)) {
        return;
    }
    const meshsync_workcopy_file file = {.path = either->path,
                                         .bytes_before = before != NULL ? before->root.size : 0,
                                         .bytes = after != NULL ? after->root.size : 0,
                                         .change = before == NULL  ? MESHSYNC_WORKCOPY_ADDED
                                                   : after == NULL ? MESHSYNC_WORKCOPY_REMOVED
                                                                   : MESHSYNC_WORKCOPY_MODIFIED,
                                         .kind = (int32_t)either->kind};
    call->report->added += file.change == MESHSYNC_WORKCOPY_ADDED;
    call->report->modified += file.change == MESHSYNC_WORKCOPY_MODIFIED;
    call->report->removed += file.change == MESHSYNC_WORKCOPY_REMOVED;
    call->report->bytes += file.bytes;
    if (is_listed) {
        report_list(call, file);
    }
}

void msy_wc_report_changes(struct msy_wc_call *call, const struct msy_wc_listing *before,
                           const struct msy_wc_listing *after, const char *only, bool is_listed)
{
    struct msy_wc_join join = {.listings = {before, after}};
    while (msy_wc_join_next(&join)) {
        const struct msy_wc_entry *old = join.at[0];
        /* An empty directory loses its entry when it gets a file, but it is not removed. */
        const bool is_filled = old != NULL && old->kind == MSY_CONTENT_DIRECTORY &&
                               msy_wc_listing_has_below(after, join.path);
        if (!is_filled && msy_wc_matches(only, join.path)) {
            msy_wc_report_change(call, old, join.at[1], is_listed);
        }
    }
}

void msy_wc_report_tag(struct msy_wc_call *call, meshsync_workcopy_version *version,
                       const char *tag)
{
    const char **tags = version != NULL && version->tags_count < REPORT_TAGS_MAX
                            ? msy_wc_report_take(call, (version->tags_count + 1) * sizeof *tags)
                            : NULL;
    if (tags == NULL) {
        return;
    }
    for (size_t i = 0; i < version->tags_count; i++) {
        tags[i] = version->tags[i];
        if (strcmp(tags[i], tag) == 0) {
            return;
        }
    }
    tags[version->tags_count++] = msy_wc_report_text(call, tag);
    version->tags = tags;
}

meshsync_workcopy_version *msy_wc_report_version(struct msy_wc_call *call,
                                                 const struct msy_wc_version *version,
                                                 const struct msy_wc_heads *heads)
{
    struct report *own = (struct report *)call->report;
    const char *id = version->ref.name;
    meshsync_workcopy_version *shown = msy_wc_report_take(call, sizeof *shown);
    const char **parents = msy_wc_report_take(call, (version->parents_count + 1) * sizeof *parents);
    if (shown == NULL || parents == NULL ||
        !report_grow(own, &own->versions, &own->versions_cap, own->shown.versions_count,
                     sizeof(void *))) {
        return NULL;
    }
    for (uint32_t i = 0; i < version->parents_count; i++) {
        parents[i] = msy_wc_report_text(call, version->parents[i]);
    }
    *shown = (meshsync_workcopy_version){.size = sizeof *shown,
                                         .id = msy_wc_report_text(call, id),
                                         .message = msy_wc_report_text(call, version->message),
                                         .author = msy_wc_report_text(call, version->author),
                                         .parents = parents,
                                         .parents_count = version->parents_count,
                                         .time_ms = version->hlc >> 16,
                                         .files = version->files,
                                         .bytes = version->bytes};
    shown->marks |= strcmp(heads->main, id) == 0 ? MESHSYNC_WORKCOPY_IS_MAIN : 0u;
    shown->marks |= msy_wc_is_head(heads, id) ? MESHSYNC_WORKCOPY_IS_HEAD : 0u;
    shown->marks |=
        version->is_detached && !msy_wc_is_head(heads, id) ? MESHSYNC_WORKCOPY_IS_DETACHED : 0u;
    shown->marks |= version->is_pruned ? MESHSYNC_WORKCOPY_IS_PRUNED : 0u;
    if (version->tag[0] != '\0') {
        msy_wc_report_tag(call, shown, version->tag);
    }
    own->versions[own->shown.versions_count++] = shown;
    own->shown.versions = own->versions;
    own->shown.latest = msy_wc_report_text(call, heads->main);
    own->shown.heads = heads->count;
    return shown;
}

void msy_wc_report_heads(struct msy_wc_call *call, const struct msy_wc_heads *heads,
                         const char *except)
{
    struct msy_wc_version version;
    call->report->latest = msy_wc_report_text(call, heads->main);
    call->report->heads = heads->count;
    for (uint32_t i = 0; i < heads->count; i++) {
        if (strcmp(heads->ids[i], except) != 0 &&
            msy_wc_version_get(call, heads->ids[i], &version) == MESHSYNC_OK) {
            (void)msy_wc_report_version(call, &version, heads);
        }
    }
}

void msy_wc_note_heads(struct msy_wc_call *call, const struct msy_wc_heads *heads)
{
    if (heads->count > 1 && !call->place.is_in_git) {
        (void)msy_wc_heads_fail(call, heads);
        msy_wc_note(call, "%s", call->error->message);
    }
}

meshsync_status msy_wc_refuse_heads(struct msy_wc_call *call, const struct msy_wc_heads *heads)
{
    msy_wc_report_heads(call, heads, "");
    return msy_wc_heads_fail(call, heads);
}
