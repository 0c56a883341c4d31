/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the tests of table handles: simulated sites, and schemas and rows written as text. */
#ifndef TABLE_KIT_H
#define TABLE_KIT_H

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/sim.h>
#include <meshsync/table.h>

#include "unit/api/api_kit.h"

enum { SITES = 3, KIT_COLUMNS_MAX = 12, KIT_TEXT_BYTES = 1024, KIT_SETTLE_MS = 600000 };
enum { KIT_CREATE = 1, KIT_BY_COLUMN = 2, KIT_MISSING_OK = 4 };

static meshsync_error error;
static meshsync_sim *sim;
static meshsync_node *nodes[SITES];
static meshsync_space *spaces[SITES];
static char version[2 * MESHSYNC_TOKEN_BYTES_MAX]; /* Of the last commit made through this file. */

static inline void sites_attach(uint32_t site)
{
    API_OK(meshsync_sim_node(sim, site, &nodes[site], &error));
    API_OK(meshsync_space_find(nodes[site], "sim", &spaces[site], &error));
}

static inline void sites_link(bool up)
{
    for (uint32_t i = 0; i < SITES * SITES; i++) {
        const meshsync_sim_pair pair = {i / SITES, i % SITES};
        if (pair.from != pair.to) {
            API_OK(up ? meshsync_sim_heal(sim, pair) : meshsync_sim_cut(sim, pair));
        }
    }
}

static inline void sites_part(void)
{
    sites_link(false);
}

static inline void sites_meet(void)
{
    sites_link(true);
    API_OK(meshsync_sim_settle(sim, KIT_SETTLE_MS, &error));
}

/* Makes later writes win over earlier ones. */
static inline void sites_pass_time(void)
{
    API_OK(meshsync_sim_run_for(sim, 50));
}

static inline void sites_open(uint64_t seed, int space_version)
{
    const meshsync_sim_collection other = {"other", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = seed;
    options.nodes_count = SITES;
    API_OK(meshsync_sim_new(&options, &sim, &error));
    API_OK(meshsync_sim_begin(sim, &other, 1, &error));
    for (uint32_t i = 0; i < SITES; i++) {
        sites_attach(i);
    }
    if (space_version == 2) {
        API_OK(meshsync_space_upgrade(spaces[0], MESHSYNC_UPGRADE_ANYWAY, &error));
    }
    sites_meet();
}

/* Also checks that the state of each site matches its log. */
static inline void sites_close(void)
{
    for (uint32_t i = 0; i < SITES; i++) {
        meshsync_verify_report report = {.size = sizeof report};
        API_OK(meshsync_sim_verify(sim, i, &report, &error));
    }
    meshsync_sim_free(sim);
}

/* Discards all history that can be discarded, and returns the number of bytes freed. */
static inline uint64_t sites_compact(void)
{
    const meshsync_compact_options options = {.size = sizeof options};
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < 3 * SITES; i++) {
        meshsync_compact_report report = {.size = sizeof report};
        sites_meet();
        API_OK(meshsync_sim_run_for(sim, 2000));
        const meshsync_value value = meshsync_value_int(i);
        API_OK(
            meshsync_put(spaces[i % SITES], "other", meshsync_bytes_of("k"), &value, NULL, &error));
        API_OK(meshsync_space_compact(spaces[i % SITES], &options, &report, &error));
        bytes += report.bytes;
    }
    sites_meet();
    return bytes;
}

/* Splits "a:1 b:2" in place into names and values, and returns their number. */
static inline size_t kit_split(char *text, const char **names, const char **values)
{
    size_t count = 0;
    char *rest = NULL;
    for (char *word = strtok_r(text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        char *colon = strchr(word, ':');
        assert_true(colon != NULL && count < KIT_COLUMNS_MAX);
        *colon = '\0';
        names[count] = word;
        values[count++] = colon + 1;
    }
    return count;
}

/* Opens table "t" with a schema such as "x:i8 y:str". Key columns come first and start with "@". */
static inline meshsync_status kit_try_open(meshsync_space *space, const char *schema, int flags,
                                           meshsync_table **table)
{
    char text[KIT_TEXT_BYTES];
    const char *names[KIT_COLUMNS_MAX];
    const char *types[KIT_COLUMNS_MAX];
    meshsync_column columns[KIT_COLUMNS_MAX];
    size_t keys = 0;
    (void)snprintf(text, sizeof text, "%s", schema);
    const size_t count = kit_split(text, names, types);
    for (size_t i = 0; i < count; i++) {
        keys += names[i][0] == '@' ? 1 : 0;
        columns[i].name = names[i] + (names[i][0] == '@' ? 1 : 0);
        API_OK(meshsync_type_parse(types[i], &columns[i].type, &error));
    }
    const meshsync_table_options options = {.size = sizeof options,
                                            .columns = columns + keys,
                                            .columns_count = count - keys,
                                            .key = columns,
                                            .key_count = keys,
                                            .create = (flags & KIT_CREATE) != 0,
                                            .by_column = (flags & KIT_BY_COLUMN) != 0,
                                            .missing_ok = (flags & KIT_MISSING_OK) != 0};
    return meshsync_table_open(space, "t", &options, table, &error);
}

static inline meshsync_table *kit_open(int site, const char *schema, int flags)
{
    meshsync_table *table = NULL;
    API_OK(kit_try_open(spaces[site], schema, flags, &table));
    return table;
}

/* Adds a row such as "x:1 y:a z:null". A value is an integer, a float, null or else a string. */
static inline meshsync_status kit_try_put(meshsync_table *table, meshsync_txn *txn, const char *key,
                                          const char *row, meshsync_row_mode mode)
{
    char text[KIT_TEXT_BYTES];
    const char *names[KIT_COLUMNS_MAX];
    const char *values[KIT_COLUMNS_MAX];
    meshsync_cell cells[KIT_COLUMNS_MAX];
    (void)snprintf(text, sizeof text, "%s", row);
    const size_t count = kit_split(text, names, values);
    for (size_t i = 0; i < count; i++) {
        char *end = NULL;
        const double real = strtod(values[i], &end);
        cells[i] = strcmp(values[i], "null") == 0 ? meshsync_cell_null(names[i])
                   : *end != '\0'                 ? meshsync_cell_string(names[i], values[i])
                   : strchr(values[i], '.')       ? meshsync_cell_float(names[i], real)
                                                  : meshsync_cell_int(names[i], (int64_t)real);
    }
    const meshsync_table_write write = {.size = sizeof write,
                                        .key = meshsync_bytes_of(key),
                                        .cells = cells,
                                        .cells_count = count,
                                        .mode = (int32_t)mode};
    return meshsync_table_put(table, txn, &write, &error);
}

static inline meshsync_txn *kit_begin(int site)
{
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(spaces[site], &txn, &error));
    return txn;
}

static inline void kit_commit(meshsync_txn *txn)
{
    meshsync_token token;
    API_OK(meshsync_txn_commit(txn, NULL, &token, &error));
    meshsync_token_format(&token, version);
}

static inline void kit_write(int site, meshsync_table *table, const char *key, const char *row,
                             meshsync_row_mode mode)
{
    meshsync_txn *txn = kit_begin(site);
    API_OK(kit_try_put(table, txn, key, row, mode));
    kit_commit(txn);
}

static inline void kit_put(int site, meshsync_table *table, const char *key, const char *row)
{
    kit_write(site, table, key, row, MESHSYNC_ROW_REPLACE);
}

static inline void kit_undo(int site, const char *commit)
{
    const meshsync_undo_selection selection = {.size = sizeof selection, .commit = commit};
    meshsync_undo_report report = {.size = sizeof report};
    API_OK(meshsync_undo(spaces[site], &selection, &report, &error));
}

static inline void kit_append(char *text, const char *first, const char *second)
{
    const size_t len = strlen(text);
    const int added = snprintf(text + len, KIT_TEXT_BYTES - len, "%s%s", first, second);
    assert_true(added >= 0 && (size_t)added < KIT_TEXT_BYTES - len);
}

static inline int kit_cell_order(const void *a, const void *b)
{
    return strcmp(((const meshsync_cell *)a)->name, ((const meshsync_cell *)b)->name);
}

/* Appends the cells that are not missing, sorted by name, in the form that kit_try_put() takes. */
static inline void kit_append_row(char *text, meshsync_status status, const meshsync_table_row *row)
{
    meshsync_cell cells[KIT_COLUMNS_MAX];
    const char *space = "";
    if (status != MESHSYNC_OK || row->is_row == 0) {
        kit_append(text, "",
                   status == MESHSYNC_OK       ? "other"
                   : status == MESHSYNC_E_TYPE ? "error"
                                               : "none");
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_TYPE ||
                    status == MESHSYNC_E_NOT_FOUND);
        return;
    }
    assert_true(row->cells_count <= KIT_COLUMNS_MAX);
    memcpy(cells, row->cells, row->cells_count * sizeof *cells);
    qsort(cells, row->cells_count, sizeof *cells, kit_cell_order);
    for (size_t i = 0; i < row->cells_count; i++) {
        char json[128] = ":";
        size_t len = sizeof json - 2;
        if (cells[i].type.kind == MESHSYNC_KIND_STR) {
            memcpy(json + 1, cells[i].bytes.data, cells[i].bytes.len);
        } else if (cells[i].type.kind != MESHSYNC_KIND_NULL) {
            API_OK(meshsync_cell_json(&cells[i], json + 1, &len, &error));
        } else {
            continue;
        }
        kit_append(text, space, cells[i].name);
        kit_append(text, json, "");
        space = " ";
    }
}

/* Returns all rows as "a{x:1} b{x:2}", and checks that point reads agree with the scan. */
static inline const char *kit_rows_in(meshsync_table *table, meshsync_snapshot *snapshot)
{
    static char text[KIT_TEXT_BYTES];
    meshsync_table_row row = {.size = sizeof row};
    meshsync_scan *scan = NULL;
    meshsync_status status = meshsync_scan_open(snapshot, "t", NULL, &scan, &error);
    text[0] = '\0';
    if (status == MESHSYNC_E_NOT_FOUND) {
        return text;
    }
    while ((status = meshsync_table_next(table, scan, &row, &error)) != MESHSYNC_E_END) {
        char key[64] = "";
        char scanned[KIT_TEXT_BYTES] = "";
        char got[KIT_TEXT_BYTES] = "";
        memcpy(key, row.key.data, row.key.len);
        kit_append_row(scanned, status, &row);
        kit_append_row(
            got, meshsync_table_get(table, snapshot, meshsync_bytes_of(key), &row, &error), &row);
        assert_string_equal(scanned, got);
        kit_append(text, text[0] == '\0' ? "" : " ", key);
        kit_append(text, "{", got);
        kit_append(text, "}", "");
    }
    meshsync_scan_close(scan);
    return text;
}

/* Returns the columns in the form that kit_try_open() takes. */
static inline const char *kit_columns_in(meshsync_table *table, meshsync_snapshot *snapshot)
{
    static char text[KIT_TEXT_BYTES];
    char type[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    meshsync_table_info info = {.size = sizeof info};
    API_OK(meshsync_table_get_info(table, snapshot, &info, &error));
    text[0] = '\0';
    for (size_t i = 0; i < info.key_count + info.columns_count; i++) {
        const meshsync_column *column =
            i < info.key_count ? &info.key[i] : &info.columns[i - info.key_count];
        kit_append(text, i == 0 ? "" : " ", i < info.key_count ? "@" : "");
        kit_append(text, column->name, ":");
        kit_append(text, meshsync_type_format(&column->type, type), "");
    }
    return text;
}

/* Reads through `table`, or through a new handle if it is NULL. `at` is a version or NULL. */
static inline const char *kit_read(int site, meshsync_table *table, const char *at,
                                   const char *(*read)(meshsync_table *, meshsync_snapshot *))
{
    meshsync_table *used = table != NULL ? table : kit_open(site, "", KIT_MISSING_OK);
    meshsync_snapshot *snapshot = NULL;
    API_OK(at == NULL ? meshsync_snapshot_open(spaces[site], &snapshot, &error)
                      : meshsync_snapshot_open_at(spaces[site], at, &snapshot, &error));
    const char *text = read(used, snapshot);
    meshsync_snapshot_close(snapshot);
    meshsync_table_close(table != NULL ? NULL : used);
    return text;
}

#define ROWS(site) kit_read((site), NULL, NULL, kit_rows_in)
#define COLUMNS(site) kit_read((site), NULL, NULL, kit_columns_in)
#define ALL_SITES_READ(what, expected)                                                             \
    for (int each = 0; each < SITES; each++) {                                                     \
        assert_string_equal(what(each), (expected));                                               \
    }

static inline meshsync_collection_info kit_collection(int site)
{
    meshsync_collection_info info = {.size = sizeof info};
    API_OK(meshsync_collection_find(spaces[site], "t", &info, &error));
    return info;
}

#endif
