/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that partitioned sites with random layouts, undos, drops, compaction and a revocation read
 * the same rows as a model made of plain arrays. */
#include "tries.h"
#include "unit/table/table_kit.h"

enum { KEYS = 4, NAMES = 5, ROUNDS = 6, STEPS = 14 };

/* A cell is 0 if it is missing. Each cell, or each whole row, has the time of its last write in
 * this
 * round, or 0. Every write sets column "a", so that no row is empty. */
struct model {
    int cells[KEYS][NAMES];
    int written[KEYS][NAMES];
};

static struct model models[SITES];
static meshsync_table *tables[SITES];
static uint64_t known[SITES]; /* One bit for each column that the site's handle knows. */
static int storage;
static int now;

static int draw(int bound)
{
    return (int)meshsync_sim_draw(sim, (uint64_t)bound);
}

static const char *model_rows(const struct model *model)
{
    static char text[KIT_TEXT_BYTES];
    text[0] = '\0';
    for (int key = 0; key < KEYS; key++) {
        bool any = false;
        for (int i = 0; i < NAMES; i++) {
            char cell[32];
            if (model->cells[key][i] != 0) {
                (void)snprintf(cell, sizeof cell, "%s%d{", text[0] == '\0' ? "" : " ", key);
                kit_append(text, any ? " " : cell, "");
                (void)snprintf(cell, sizeof cell, "%c:%d", 'a' + i, model->cells[key][i]);
                kit_append(text, cell, "");
                any = true;
            }
        }
        kit_append(text, any ? "}" : "", "");
    }
    return text;
}

static void model_set(struct model *model, int key, const int *cells)
{
    const bool changes = memcmp(model->cells[key], cells, sizeof model->cells[key]) != 0;
    for (int i = 0; i < NAMES; i++) {
        if (storage == KIT_BY_COLUMN ? model->cells[key][i] != cells[i] : changes) {
            model->written[key][i] = now;
        }
        model->cells[key][i] = cells[i];
    }
}

static void reopen(int site)
{
    char schema[KIT_TEXT_BYTES] = "";
    const int first = draw(NAMES);
    known[site] = (uint64_t)draw(1 << NAMES) | 1;
    for (int n = 0; n < NAMES; n++) {
        const int i = (first + n) % NAMES;
        const char name[] = {(char)('a' + i), '\0'};
        kit_append(schema, (known[site] >> i & 1) != 0 ? name : "",
                   (known[site] >> i & 1) != 0 ? ":i8 " : "");
    }
    meshsync_table_close(tables[site]);
    tables[site] = kit_open(site, schema, storage | draw(2));
}

static void write_row(int site)
{
    const int key = draw(KEYS);
    const meshsync_row_mode mode = draw(2) == 0 ? MESHSYNC_ROW_REPLACE : MESHSYNC_ROW_UPDATE;
    const char name[] = {(char)('0' + key), '\0'};
    char row[KIT_TEXT_BYTES] = "";
    int cells[NAMES];
    int before[NAMES];
    memcpy(cells, models[site].cells[key], sizeof cells);
    memcpy(before, cells, sizeof cells);
    for (int i = 0; i < NAMES; i++) {
        char cell[32];
        if ((known[site] >> i & 1) != 0 && (i == 0 || draw(2) == 0)) {
            cells[i] = now;
            (void)snprintf(cell, sizeof cell, "%c:%d ", 'a' + i, now);
            kit_append(row, cell, "");
        } else if ((known[site] >> i & 1) != 0 && mode == MESHSYNC_ROW_REPLACE) {
            cells[i] = 0;
        }
    }
    /* An undo orders the siblings that it restores by their first write, which the model does not
     * track. So it undoes only writes that replaced no siblings. */
    bool alone = true;
    for (int i = 0; i < NAMES; i++) {
        alone =
            alone && (cells[i] == before[i] || before[i] == 0 || models[site].written[key][i] != 0);
    }
    kit_write(site, tables[site], name, row, mode);
    model_set(&models[site], key, cells);
    if (alone && draw(3) == 0) {
        kit_undo(site, version);
        model_set(&models[site], key, before);
    }
}

static void drop_table(int site)
{
    static const int none[NAMES];
    const meshsync_status status = meshsync_table_drop(spaces[site], "t", NULL, NULL, &error);
    assert_true(status == MESHSYNC_OK ||
                (status == MESHSYNC_E_NOT_FOUND && model_rows(&models[site])[0] == '\0'));
    for (int key = 0; key < KEYS; key++) {
        model_set(&models[site], key, none);
    }
}

/* The latest write wins, and a write wins over a concurrent delete. */
static void merge(struct model *merged, int sites)
{
    for (int key = 0; key < KEYS; key++) {
        for (int i = 0; i < NAMES; i++) {
            int latest = -1;
            for (int site = 0; site < sites; site++) {
                const struct model *model = &models[site];
                const bool deleted = model->cells[key][storage == KIT_BY_COLUMN ? i : 0] == 0;
                const int rank = deleted ? 0 : model->written[key][i];
                if (model->written[key][i] != 0 && rank > latest) {
                    merged->cells[key][i] = model->cells[key][i];
                    latest = rank;
                }
            }
        }
    }
}

static void write_apart(void)
{
    sites_part();
    for (int step = 0; step < STEPS; step++) {
        const int site = draw(SITES);
        const int action = draw(16);
        now += 1;
        sites_pass_time();
        if (action == 0) {
            drop_table(site);
        } else if (action < 4) {
            reopen(site);
        } else {
            write_row(site);
        }
        assert_string_equal(kit_read(site, tables[site], NULL, kit_rows_in),
                            model_rows(&models[site]));
    }
}

/* Returns one bit for each row that several sites have written in this round. */
static unsigned rows_with_siblings(void)
{
    unsigned rows = 0;
    for (int key = 0; key < KEYS && storage != KIT_BY_COLUMN; key++) {
        int writers = 0;
        for (int site = 0; site < SITES; site++) {
            writers += models[site].written[key][0] != 0 && models[site].cells[key][0] != 0;
        }
        rows |= (unsigned)(writers > 1) << key;
    }
    return rows;
}

/* A partial write would merge the siblings, which the model does not keep. test_partial_writes.py
 * checks that merge. */
static void resolve(const struct model *merged, unsigned rows)
{
    meshsync_table *whole = rows != 0 ? kit_open(0, "a:i8 b:i8 c:i8 d:i8 e:i8", 0) : NULL;
    for (int key = 0; key < KEYS; key++) {
        const char name[] = {(char)('0' + key), '\0'};
        char row[KIT_TEXT_BYTES] = "";
        for (int i = 0; i < NAMES; i++) {
            char cell[32];
            (void)snprintf(cell, sizeof cell, "%c:%d ", 'a' + i, merged->cells[key][i]);
            kit_append(row, merged->cells[key][i] != 0 ? cell : "", "");
        }
        if ((rows >> key & 1) != 0) {
            kit_write(0, whole, name, row, MESHSYNC_ROW_REPLACE);
        }
    }
    meshsync_table_close(whole);
    sites_meet();
}

static void check_sites(const struct model *merged, int sites)
{
    char columns[KIT_TEXT_BYTES];
    (void)snprintf(columns, sizeof columns, "%s", COLUMNS(0));
    for (int site = 0; site < sites; site++) {
        assert_string_equal(ROWS(site), model_rows(merged));
        assert_string_equal(COLUMNS(site), columns);
        models[site] = *merged;
    }
}

static void run(uint64_t seed)
{
    struct model merged = {.cells = {{0}}};
    struct model tagged = merged;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    const bool revokes = seed % 4 >= 2;
    storage = seed % 2 == 0 ? 0 : KIT_BY_COLUMN;
    sites_open(seed, revokes ? 2 : 1);
    for (int site = 0; site < SITES; site++) {
        models[site] = merged;
        tables[site] = NULL;
        reopen(site);
    }
    for (int round = 0; round < ROUNDS; round++) {
        write_apart();
        sites_meet();
        merge(&merged, SITES);
        const unsigned conflicts = rows_with_siblings();
        if (round == 1 || round == 3) {
            (void)sites_compact();
        }
        if (round == 2) {
            API_OK(meshsync_tag_create(spaces[0], "v1", NULL, NULL, NULL, &error));
            sites_meet();
            tagged = merged;
        }
        check_sites(&merged, SITES);
        resolve(&merged, conflicts);
    }
    assert_string_equal(kit_read(1, NULL, "v1", kit_rows_in), model_rows(&tagged));
    if (revokes) {
        write_apart();
        API_OK(meshsync_node_id(nodes[SITES - 1], device));
        API_OK(meshsync_access_revoke(spaces[0], device, MESHSYNC_REVOKE_DEVICE, &error));
        sites_link(true);
        API_OK(meshsync_sim_run_for(sim, 60000));
        merge(&merged, SITES - 1);
        check_sites(&merged, SITES - 1);
    }
    sites_close();
}

static void test_sites_agree_with_the_model(void **state)
{
    const uint64_t base = number_of("MESHSYNC_SEED", 1);
    uint64_t count = number_of("MESHSYNC_TABLE_SEEDS", 8);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        const uint64_t seed = base + i;
        print_message("seed %llu\n", (unsigned long long)seed);
        run(seed);
    }
}

/* In this history, compaction leaves a cell of a row only in the archive of a pinned tag. */
static void test_a_scan_at_a_pinned_tag_reads_archived_cells(void **state)
{
    (void)state;
    run(1798377437005);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sites_agree_with_the_model),
        cmocka_unit_test(test_a_scan_at_a_pinned_tag_reads_archived_cells)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
