/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the conflicts that need a decision. That takes a scan of the space, and the dashboard
 * repeats the check every few seconds, so the results of long scans are reused. */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "doctor/checks.h"
#include "lookup.h"
#include "ml/text.h"
#include "reader/type_name.h"
#include "tables/tables.h"
#include "workcopy/data_set.h"

enum {
    CONFLICTS_SCAN_MS_MAX = 2000,         /* Enough for several million keys. */
    CONFLICTS_CACHED_ENTRIES_MIN = 50000, /* A smaller space is scanned in a few milliseconds. */
    CONFLICTS_MAP_ENTRIES_MAX = 300000,   /* The search for texts cannot be interrupted. */
    CONFLICTS_REST_FACTOR = 50, /* Scans of a changing space take at most 2% of the time. */
    CONFLICTS_CACHED_MAX = 64   /* Number of spaces with a cached result. */
};

struct tally {
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    uint64_t changes; /* Of the space, before the scan. */
    uint64_t begin_ms;
    uint64_t took_ms;
    uint64_t count;
    uint64_t recent; /* Conflicts on keys that are still being written, which are not counted. */
    bool complete;
    char first[MESHSYNC_NAME_BYTES_MAX + 1]; /* The collection of the first conflict. */
};

static pthread_mutex_t cache_lock = PTHREAD_MUTEX_INITIALIZER;
static struct tally cache[CONFLICTS_CACHED_MAX];

/* Returns the entry of a space, or else the oldest entry. */
static struct tally *conflicts_slot(const uint8_t *space)
{
    struct tally *oldest = cache;
    for (struct tally *slot = cache; slot < cache + CONFLICTS_CACHED_MAX; slot++) {
        if (memcmp(slot->space, space, sizeof slot->space) == 0) {
            return slot;
        }
        oldest = slot->begin_ms < oldest->begin_ms ? slot : oldest;
    }
    return oldest;
}

static int32_t conflicts_is_late(void *user)
{
    const struct tally *tally = user;
    return monotonic_ms() - tally->begin_ms > CONFLICTS_SCAN_MS_MAX;
}

static bool conflicts_equal(const meshsync_value *a, const meshsync_value *b)
{
    return a->type == b->type && a->integer == b->integer && a->real <= b->real &&
           a->real >= b->real && a->bytes.len == b->bytes.len &&
           (a->bytes.len == 0 || memcmp(a->bytes.data, b->bytes.data, a->bytes.len) == 0);
}

/* Counts the entry that was read last, unless all its siblings have the same value. */
static void conflicts_count(struct probe *probe, meshsync_snapshot *snapshot,
                            const meshsync_entry *entry, struct tally *tally)
{
    meshsync_sibling sibling;
    bool differs = false;
    bool recent = false;
    for (uint32_t i = 0; i < entry->siblings_count &&
                         probe_ok(probe, meshsync_sibling_at(snapshot, i, &sibling, &probe->error));
         i++) {
        differs = differs || !conflicts_equal(&sibling.value, &entry->value);
        recent = recent || probe_age_ms(sibling.hlc >> 16) < PROBE_SETTLE_MS;
    }
    if (differs) {
        *(recent && probe->connected_count > 0 ? &tally->recent : &tally->count) += 1;
    }
}

/* True if a merge function or a synced folder deals with the collection's concurrent values. */
static bool conflicts_are_handled(struct probe *probe, meshsync_snapshot *snapshot,
                                  const char *name)
{
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_folder_info folder = {.size = sizeof folder};
    struct msy_data_set set;
    meshsync_error ignored;
    /* Simultaneous pushes leave siblings, but nobody reads the current state of a pushed path. */
    if (msy_data_set_open(probe->space, &set, &ignored) == MESHSYNC_OK && set.is_pushed &&
        (strcmp(name, MSY_WC_FILES) == 0 ||
         msy_data_set_select(&set, name, &ignored) == MESHSYNC_OK)) {
        return true;
    }
    return (probe_ok(probe, meshsync_snapshot_collection(snapshot, name, &info, &probe->error)) &&
            info.view == MESHSYNC_VIEW_CUSTOM) ||
           meshsync_folder_get_info(probe->space, name, &folder, NULL) == MESHSYNC_OK;
}

static meshsync_status conflicts_walk(struct probe *probe, meshsync_snapshot *snapshot,
                                      meshsync_scan *scan, struct tally *tally)
{
    char name[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    bool handled = false;
    while (conflicts_is_late(tally) == 0) {
        meshsync_entry entry;
        meshsync_snapshot_release(snapshot);
        const meshsync_status status = meshsync_scan_next(scan, &entry, &probe->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (strcmp(name, meshsync_scan_collection(scan)) != 0) {
            (void)snprintf(name, sizeof name, "%s", meshsync_scan_collection(scan));
            handled = conflicts_are_handled(probe, snapshot, name);
        }
        if (tally->count == 0) {
            memcpy(tally->first, name, sizeof name);
        }
        if (!handled) {
            conflicts_count(probe, snapshot, &entry, tally);
        }
    }
    return MESHSYNC_E_CANCELLED;
}

static meshsync_status conflicts_count_text(void *user, const char *collection,
                                            const meshsync_text *text)
{
    struct tally *tally = user;
    (void)text;
    if (tally->count++ == 0) {
        (void)snprintf(tally->first, sizeof tally->first, "%s", collection);
    }
    return conflicts_is_late(tally) == 0 ? MESHSYNC_OK : MESHSYNC_E_CANCELLED;
}

/* Returns false if a read failed. */
static bool conflicts_scan(struct probe *probe, struct tally *tally)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    *tally = (struct tally){.changes = probe->info.changes, .begin_ms = monotonic_ms()};
    memcpy(tally->space, probe->info.id, sizeof tally->space);
    meshsync_status status = meshsync_snapshot_open(probe->space, &snapshot, &probe->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_conflicts_open(snapshot, &scan, &probe->error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_set_interrupt(conflicts_is_late, tally);
        status = conflicts_walk(probe, snapshot, scan, tally);
        if (status == MESHSYNC_E_END) {
            status = text_each_conflict(probe->space, snapshot, CONFLICTS_MAP_ENTRIES_MAX,
                                        conflicts_count_text, tally, &probe->error);
        }
        meshsync_set_interrupt(NULL, NULL);
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    tally->complete = status == MESHSYNC_E_END;
    tally->took_ms = monotonic_ms() - tally->begin_ms;
    return tally->complete || status == MESHSYNC_E_CANCELLED || probe_ok(probe, status);
}

static struct tally conflicts_tally(struct probe *probe)
{
    (void)pthread_mutex_lock(&cache_lock);
    struct tally tally = *conflicts_slot(probe->info.id);
    (void)pthread_mutex_unlock(&cache_lock);
    const bool large = probe->info.entries >= CONFLICTS_CACHED_ENTRIES_MIN;
    const bool cached = large && memcmp(tally.space, probe->info.id, sizeof tally.space) == 0;
    const uint64_t age_ms = monotonic_ms() - tally.begin_ms;
    if (cached && tally.changes == probe->info.changes && tally.recent == 0) {
        return tally;
    }
    if (cached && age_ms < tally.took_ms * CONFLICTS_REST_FACTOR) {
        report_note(probe->report, "space '%s': conflicts were last counted %" PRIu64 " s ago",
                    probe->info.name, age_ms / 1000);
    } else if (conflicts_scan(probe, &tally) && large) {
        (void)pthread_mutex_lock(&cache_lock);
        *conflicts_slot(probe->info.id) = tally;
        (void)pthread_mutex_unlock(&cache_lock);
    }
    return tally;
}

static void conflicts_name_upgrade(struct probe *probe)
{
    meshsync_collection_info info = {.size = sizeof info};
    for (uint32_t i = 0; probe->info.space_version < 4 &&
                         meshsync_collection_at(probe->space, i, &info, NULL) == MESHSYNC_OK;
         i++) {
        if (stores_rows(probe->space, &info)) {
            report_note(probe->report,
                        "space '%s': concurrent edits of a row do not merge by cell until its "
                        "founder runs 'meshnode space upgrade %s --version 4'",
                        probe->info.name, probe->info.name);
            return;
        }
    }
}

/* ---- Tables stored by column ---- */

static void conflicts_write_columns(struct probe *probe, FILE *out, const char *option,
                                    const meshsync_column *columns, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char *type = type_name_copy(&columns[i].type);
        if (type == NULL) {
            report_fail(probe->report, MESHSYNC_E_NO_MEMORY, NULL);
            return;
        }
        (void)fputs(i == 0 ? option : ",", out);
        finding_quote(out, columns[i].name);
        (void)fputc(':', out);
        finding_quote(out, type);
        free(type);
    }
}

static void conflicts_write_verb(const struct probe *probe, FILE *out, const char *verb)
{
    (void)fputs("meshnode -d ", out);
    finding_quote(out, probe->origin.dir);
    (void)fprintf(out, " %s", verb);
}

static void conflicts_write_table(const struct probe *probe, FILE *out, const char *table)
{
    (void)fputs(probe->info.name[0] == '-' || table[0] == '-' ? " -- " : " ", out);
    finding_quote(out, probe->info.name);
    (void)fputc(' ', out);
    finding_quote(out, table);
}

/* The command copies to an unused name, so that it destroys nothing even if it fails. */
static void conflicts_note_copy(struct probe *probe, const char *name,
                                const meshsync_table_info *info)
{
    meshsync_collection_info taken = {.size = sizeof taken};
    char copy[MESHSYNC_NAME_BYTES_MAX + 1];
    const char *stem = strlen(name) + sizeof "-4294967295" <= sizeof copy ? name : "table";
    uint32_t number = 2;
    do {
        (void)snprintf(copy, sizeof copy, "%.*s-%" PRIu32,
                       (int)(sizeof copy - sizeof "-4294967295"), stem, number++);
    } while (meshsync_collection_find(probe->space, copy, &taken, NULL) == MESHSYNC_OK);
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    if (out == NULL) {
        report_fail(probe->report, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    (void)fprintf(out,
                  "space '%s': table '%s' is stored by column, which is slower, and loses cells "
                  "if a delete meets an edit; to copy its rows to an ordinary table, run: ",
                  probe->info.name, name);
    conflicts_write_verb(probe, out, "collection");
    conflicts_write_columns(probe, out, " --key=", info->key, info->key_count);
    conflicts_write_columns(probe, out, " --columns=", info->columns, info->columns_count);
    conflicts_write_table(probe, out, copy);
    (void)fputs(" && ", out);
    conflicts_write_verb(probe, out, "export");
    conflicts_write_table(probe, out, name);
    (void)fputs(" | ", out);
    conflicts_write_verb(probe, out, "import");
    conflicts_write_table(probe, out, copy);
    (void)fputs(" -", out);
    const bool good = ferror(out) == 0;
    report_append(probe->report, probe->report->notes,
                  fclose(out) == 0 && good ? json_of_text(text) : NULL);
    free(text);
}

static void conflicts_name_conversions(struct probe *probe)
{
    meshsync_collection_info found = {.size = sizeof found};
    for (uint32_t i = 0; probe->info.space_version >= 4 &&
                         meshsync_collection_at(probe->space, i, &found, NULL) == MESHSYNC_OK;
         i++) {
        meshsync_table_info info = {.size = sizeof info};
        struct tables tables = {.space = probe->space};
        const struct open_table *table =
            found.type == MESHSYNC_MAP ? tables_find(&tables, found.name) : NULL;
        /* A map that only has --fields is not exported as rows. */
        if (table != NULL && table->typed && tables_info(&tables, table, &info) == MESHSYNC_OK &&
            info.columns_count > 0) {
            conflicts_note_copy(probe, found.name, &info);
        }
        tables_close(&tables);
    }
}

void check_conflicts(struct probe *probe)
{
    conflicts_name_upgrade(probe);
    conflicts_name_conversions(probe);
    struct report *report = probe->report;
    const struct tally tally = conflicts_tally(probe);
    if (tally.count > 0) {
        report_add(report, &probe->origin, FINDING_CONFLICTS, NULL,
                   "%s%" PRIu64 " %s conflicting values", tally.complete ? "" : "at least ",
                   tally.count, tally.count == 1 ? "key has" : "keys have");
        report_evidence(report,
                        "the first is in the collection '%s'; all concurrent values are kept, but "
                        "a read may show only one",
                        tally.first);
    }
    if (!tally.complete || tally.recent > 0) {
        report_note(report, "space '%s': %s; 'meshnode conflicts' lists them all", probe->info.name,
                    tally.complete ? "conflicts of the last few seconds were not counted"
                                   : "only a part was searched for conflicts");
    }
    if (probe->info.clashes > 0) {
        report_add(report, &probe->origin, FINDING_COLLECTION_CLASH, NULL,
                   "nodes disagree on the type or view of a collection");
        report_evidence(report, "collections with conflicting definitions: %" PRIu64,
                        probe->info.clashes);
    }
}
