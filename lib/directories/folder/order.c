/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the files of a transaction together, and deletions and small edits behind their author's
 * new files. A transaction is identified by its timestamp, so its route does not matter. */
#include "folder/order.h"

#include <stdio.h>

#include "base/dynamic_array.h"
#include "folder/past.h"
#include "folder/patterns.h"

enum {
    ORDER_BLOCKED_MAX = 8192,      /* Incomplete transactions in memory. All later ones wait too. */
    ORDER_CHANGING_PUTS = 3,       /* A file with this many versions in a row keeps changing. */
    ORDER_STATUS_BYTES = 16 << 10, /* A smaller file that keeps changing is not awaited. */
    ORDER_FRAGMENT_SHARE = 8,      /* A fragment lacks a file of this many times its size. */
    ORDER_AUTHORS = 64             /* Further authors with waiting changes wait for everyone. */
};

/* These numbers are stored. */
enum order_state {
    ORDER_PUT = 0,
    ORDER_LOSERS = 1, /* The winner is free, but its conflict copies wait. */
    ORDER_DELETE = 2
};

/* A change waits for the lower ranks, except for ORDER_OTHER. These numbers are stored. */
enum order_rank { ORDER_NEW = 0, ORDER_EDIT = 1, ORDER_LAST = 2, ORDER_OTHER = 3 };

struct order_gate {
    enum order_state state;
    enum order_rank rank;
    uint64_t hlc;     /* Of the winner or the deletion. 0 until a deletion has been looked up. */
    uint64_t horizon; /* The last transaction that it waits for, or 0 before its first poll. */
    uint64_t author;  /* The start of the device's id, or 0 if that is unknown. */
    uint64_t size;
};

struct order_poll {
    struct msy_folder *folder;
    struct msy_folder_entry *entry;
    struct order_blocked {
        uint64_t hlc;
        bool is_firm;    /* It lacks a file that does not keep changing, */
        bool has_winner; /* and that is more than a conflict copy. */
    } * blocked;
    uint32_t count, cap;
    uint64_t spare_bytes;
    /* Timestamps of closed gates. The first author stands for everyone. */
    struct order_author {
        uint64_t id, newest;
        uint64_t round;   /* The newest deletion or small edit. */
        uint64_t skipped; /* The oldest change that was superseded since the last poll. */
        uint64_t oldest[ORDER_LAST];
        uint64_t lacking; /* The oldest change without bytes, */
        char path[80];    /* and the start of its path. */
    } * authors;
    uint32_t authors_count;
    bool has_deletions, has_edits, is_outdated;
};

/* ---- Gates ---- */

static void order_code(struct msy_row_codec *codec, struct order_gate *gate)
{
    gate->state = (enum order_state)msy_row_number(codec, gate->state);
    gate->hlc = msy_row_number(codec, gate->hlc);
    (void)msy_row_number(codec, 0); /* Only release 0.4 uses this field. */
    gate->horizon = msy_row_number(codec, gate->horizon);
    /* Release 0.4 ignores the rest. */
    if (!codec->is_decoding || msy_cursor_left(&codec->cursor) > 0) {
        gate->rank = (enum order_rank)(msy_row_number(codec, gate->rank) & 3);
        gate->author = msy_row_number(codec, gate->author);
        gate->size = msy_row_number(codec, gate->size);
    } else if (gate->state == ORDER_DELETE) {
        *gate = (struct order_gate){.state = ORDER_DELETE, .rank = ORDER_LAST};
    }
}

static struct order_gate order_decode(struct msy_folder *folder, meshsync_bytes value)
{
    struct msy_row_codec codec = msy_row_decoder(&folder->rows, value);
    struct order_gate gate = {.hlc = 0};
    order_code(&codec, &gate);
    return gate;
}

static bool order_get(struct msy_folder *folder, meshsync_bytes key, struct order_gate *gate)
{
    meshsync_bytes value;
    const bool exists = msy_rows_get(&folder->rows, MSY_ROW_GATE, key, &value);
    *gate = exists ? order_decode(folder, value) : (struct order_gate){.hlc = 0};
    return exists;
}

static void order_put(struct msy_folder *folder, enum msy_row_kind kind, meshsync_bytes key,
                      struct order_gate gate)
{
    struct msy_row_codec codec = msy_row_encoder(&folder->rows);
    order_code(&codec, &gate);
    msy_rows_put(&folder->rows, kind, key, msy_buf_bytes(&folder->rows.value));
}

/* ---- What the history says about a key ---- */

/* The bytes of a log or a database may be gone whenever a peer asks for them. So may those of an
 * overwritten checkpoint, but its first version to arrive is worth the wait. */
static bool order_keeps_changing(struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    const struct msy_folder_record *record = &entry->record;
    const uint64_t size = entry->facts.versions_count > 0
                              ? entry->facts.versions[0].content.root.size
                              : record->subject.size;
    return (record->copies_count > 0 || size < ORDER_STATUS_BYTES) &&
           msy_past_read(folder, record->key, ORDER_CHANGING_PUTS).puts >= ORDER_CHANGING_PUTS;
}

static struct order_gate order_gate_of(struct msy_folder *folder,
                                       const struct msy_folder_entry *entry)
{
    const struct msy_folder_version *version = &entry->facts.versions[0];
    if (entry->facts.versions_count == 0) {
        return (struct order_gate){.state = ORDER_DELETE, .rank = ORDER_LAST};
    }
    const bool is_small = version->content.root.size <= MSY_FOLDER_SMALL_BYTES &&
                          version->content.kind != MSY_CONTENT_DIRECTORY;
    return (struct order_gate){
        .state = ORDER_PUT,
        .rank = entry->record.copies_count == 0                                   ? ORDER_NEW
                : is_small && !msy_patterns_is_source(folder, entry->record.path) ? ORDER_EDIT
                                                                                  : ORDER_OTHER,
        .hlc = version->hlc,
        .author = msy_get_be64(version->device),
        .size = version->content.root.size};
}

void msy_order_note(struct msy_folder *folder, const struct msy_folder_entry *entry,
                    bool needs_work)
{
    const struct msy_folder_record *record = &entry->record;
    const bool is_live = entry->facts.versions_count > 0;
    struct order_gate gate = order_gate_of(folder, entry);
    struct order_gate before = {.hlc = 0};
    const bool existed = folder->has_gates && order_get(folder, record->key, &before);
    if (existed && before.hlc == gate.hlc) {
        gate.horizon = before.horizon;
    } else if (existed && before.state == ORDER_PUT && before.rank < ORDER_LAST &&
               !msy_rows_get(&folder->rows, MSY_ROW_SKIPPED, record->key, NULL)) {
        order_put(folder, MSY_ROW_SKIPPED, record->key, before);
    }
    folder->lacks_rounds |= !is_live && record->copies_count == 0;
    if (needs_work && (is_live ? msy_folder_is_wanted(folder, entry) : record->copies_count > 0) &&
        strcmp(record->path, MSY_FOLDER_IGNORE_FILE) != 0) {
        if (is_live || before.state != ORDER_DELETE) {
            order_put(folder, MSY_ROW_GATE, record->key, gate);
        }
        folder->has_gates = true;
        folder->has_new_contents = true;
    } else if (existed) {
        msy_rows_delete(&folder->rows, MSY_ROW_GATE, record->key);
    }
}

/* ---- Authors ---- */

static struct order_author *order_author(struct order_poll *poll, uint64_t id)
{
    uint32_t i = 0;
    while (i < poll->authors_count && poll->authors[i].id != id) {
        i++;
    }
    if (i == poll->authors_count && i < ORDER_AUTHORS) {
        poll->authors[poll->authors_count++] =
            (struct order_author){.id = id,
                                  .skipped = UINT64_MAX,
                                  .oldest = {UINT64_MAX, UINT64_MAX},
                                  .lacking = UINT64_MAX};
    }
    return &poll->authors[i % ORDER_AUTHORS];
}

/* Notes a gate for its author and for everyone. Higher ranks wait for it if it `is_awaited`. */
static void order_count(struct order_poll *poll, const struct order_gate *gate, bool is_awaited)
{
    for (int i = 0; i < 2; i++) {
        struct order_author *author = order_author(poll, i == 0 ? 0 : gate->author);
        author->newest = gate->hlc > author->newest ? gate->hlc : author->newest;
        if ((gate->rank == ORDER_EDIT || gate->rank == ORDER_LAST) && gate->hlc > author->round) {
            author->round = gate->hlc;
        }
        if (is_awaited && gate->rank < ORDER_LAST) {
            msy_folder_due(&author->oldest[gate->rank], gate->hlc);
        }
    }
}

/* ---- Incomplete transactions ---- */

static int order_compare(const void *item, const void *key)
{
    const uint64_t hlc = ((const struct order_blocked *)item)->hlc;
    return (hlc > *(const uint64_t *)key) - (hlc < *(const uint64_t *)key);
}

/* Returns the transaction's entry, or zeros. *at gets its position. */
static struct order_blocked order_find(const struct order_poll *poll, uint64_t hlc, uint32_t *at)
{
    return msy_array_find(poll->blocked, poll->count, sizeof *poll->blocked, &hlc, order_compare,
                          at)
               ? poll->blocked[*at]
           : *at == ORDER_BLOCKED_MAX ? (struct order_blocked){hlc, true, true}
                                      : (struct order_blocked){0, false, false};
}

static void order_block(struct order_poll *poll, struct order_blocked added)
{
    uint32_t at = 0;
    const struct order_blocked known = order_find(poll, added.hlc, &at);
    if (known.hlc == 0) {
        poll->count -= poll->count == ORDER_BLOCKED_MAX;
        if (!msy_array_grow(poll->folder->alloc, &poll->blocked, &poll->cap, poll->count + 1,
                            sizeof added)) {
            (void)msy_rows_check(&poll->folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
            return;
        }
        msy_array_open_gap(poll->blocked, poll->count++, at, sizeof added);
    }
    added.is_firm |= known.is_firm;
    added.has_winner |= known.has_winner;
    if (at < poll->count) {
        poll->blocked[at] = added;
    }
}

/* Reads a key. Returns false if this node does not wait for its bytes. */
static bool order_read(struct order_poll *poll, meshsync_bytes key)
{
    struct msy_folder_entry *entry = poll->entry;
    msy_folder_record_get(&poll->folder->rows, key, &entry->record);
    msy_folder_read_versions(poll->folder, entry);
    return entry->facts.versions_count > 0 &&
           (entry->record.note != MESHSYNC_FOLDER_PROBLEM || entry->record.wait == MSY_WAIT_OPEN) &&
           !msy_folder_is_ignored(poll->folder, entry->record.path,
                                  entry->facts.versions[0].content.kind == MSY_CONTENT_DIRECTORY) &&
           msy_folder_is_wanted(poll->folder, entry);
}

/* True if the key that was read has changed since the feed was. Other keys may have too. */
static bool order_is_outdated(struct order_poll *poll, const struct order_gate *gate)
{
    const struct msy_folder_facts *facts = &poll->entry->facts;
    return facts->versions_count == 0 || facts->versions[0].hlc != gate->hlc;
}

static void order_survey_key(struct order_poll *poll, meshsync_bytes key,
                             const struct order_gate *gate)
{
    struct msy_folder *folder = poll->folder;
    const struct msy_folder_facts *facts = &poll->entry->facts;
    const bool is_awaited = order_read(poll, key);
    if (order_is_outdated(poll, gate)) {
        poll->is_outdated |= gate->rank == ORDER_EDIT || !order_keeps_changing(folder, poll->entry);
        order_block(poll, (struct order_blocked){.hlc = gate->hlc});
        order_block(poll,
                    (struct order_blocked){.hlc = facts->versions_count > 0 ? facts->versions[0].hlc
                                                                            : gate->hlc});
        msy_order_note(folder, poll->entry, true);
    }
    for (int32_t i = 0; is_awaited && i < facts->versions_count; i++) {
        const struct msy_folder_version *version = &facts->versions[i];
        const struct msy_content_root *root = &version->content.root;
        if (version->data != NULL || msy_folder_fetch(folder, root)) {
            continue;
        }
        const bool is_firm = !order_keeps_changing(folder, poll->entry);
        order_block(poll, (struct order_blocked){version->hlc, is_firm, is_firm && i == 0});
        for (int k = 0; k < 2 && i == 0; k++) {
            struct order_author *author = order_author(poll, k == 0 ? 0 : gate->author);
            if (version->hlc < author->lacking) {
                author->lacking = version->hlc;
                (void)snprintf(author->path, sizeof author->path, "%s", poll->entry->record.path);
            }
        }
        folder->lacks_space |=
            root->size - msy_folder_content_info(folder, root).present_bytes > poll->spare_bytes;
    }
}

static void order_survey(struct order_poll *poll)
{
    struct msy_folder *folder = poll->folder;
    for (struct msy_row row = {.kind = MSY_ROW_GATE}; msy_folder_next(folder, &row);) {
        const struct order_gate gate = order_decode(folder, row.value);
        uint32_t at = 0;
        poll->has_deletions |= gate.state == ORDER_DELETE;
        poll->has_edits |= gate.rank == ORDER_EDIT;
        if (gate.state != ORDER_DELETE && !order_find(poll, gate.hlc, &at).has_winner) {
            order_survey_key(poll, row.key, &gate);
        }
    }
}

/* Finds the newest round of each author. The history tells who deleted a key, and when. */
static void order_survey_rounds(struct order_poll *poll)
{
    struct msy_folder *folder = poll->folder;
    for (struct msy_row row = {.kind = MSY_ROW_GATE}; msy_folder_next(folder, &row);) {
        struct order_gate gate = order_decode(folder, row.value);
        if (gate.hlc == 0) {
            const struct msy_past past = msy_past_read(folder, row.key, 1);
            gate.hlc = past.deletion_hlc != 0 ? past.deletion_hlc : 1;
            gate.author = past.deleter;
            order_put(folder, row.kind, row.key, gate);
        }
        order_count(poll, &gate, false);
    }
}

/* ---- Opening gates ---- */

/* True if a deletion or small edit must wait. It waits up to its author's newest round, and starts
 * again if an awaited change is superseded. */
static bool order_waits(struct order_poll *poll, meshsync_bytes key, struct order_gate *gate)
{
    struct msy_folder *folder = poll->folder;
    const struct order_author *author = order_author(poll, gate->author);
    uint32_t at = 0;
    if (poll->count == 0) {
        return false;
    }
    if (gate->horizon == 0 || author->skipped <= gate->horizon) {
        const bool knows_round = gate->horizon == 0 && gate->author != 0 && !folder->lacks_rounds &&
                                 author->skipped == UINT64_MAX;
        gate->horizon = knows_round ? author->round : author->newest;
        order_put(folder, MSY_ROW_GATE, key, *gate);
    }
    const bool waits = author->oldest[ORDER_NEW] <= gate->horizon ||
                       (gate->rank == ORDER_LAST && (author->oldest[ORDER_EDIT] <= gate->horizon ||
                                                     order_find(poll, gate->hlc, &at).has_winner));
    if (waits) {
        (void)snprintf(folder->awaited, sizeof folder->awaited, "%s", author->path);
    }
    return waits;
}

static bool order_has_bytes(struct msy_folder *folder, const struct msy_folder_version *version)
{
    return version->data != NULL || msy_folder_fetch(folder, &version->content.root);
}

static bool order_is_blocked(struct order_poll *poll, enum order_rank rank, int32_t index)
{
    const struct msy_folder_version *version = &poll->entry->facts.versions[index];
    uint32_t at = 0;
    const struct order_blocked found = order_find(poll, version->hlc, &at);
    /* Large files that are overwritten together stay together, however often that happens. */
    return found.is_firm ||
           (found.hlc != 0 &&
            (rank == ORDER_EDIT ? !order_has_bytes(poll->folder, version)
                                : order_keeps_changing(poll->folder, poll->entry)));
}

/* Returns true if the gate stays closed, and higher ranks must wait for it. */
static bool order_open_put(struct order_poll *poll, meshsync_bytes key, struct order_gate gate)
{
    struct msy_folder *folder = poll->folder;
    const struct msy_folder_entry *entry = poll->entry;
    uint32_t at = 0;
    if ((gate.rank == ORDER_EDIT && order_waits(poll, key, &gate)) ||
        order_find(poll, gate.hlc, &at).is_firm) {
        return true;
    }
    const bool is_awaited = order_read(poll, key);
    bool has_losers = false;
    if (order_is_outdated(poll, &gate)) {
        poll->is_outdated |= gate.rank == ORDER_EDIT || !order_keeps_changing(folder, entry);
        return false;
    }
    if (is_awaited && order_is_blocked(poll, gate.rank, 0)) {
        return gate.rank == ORDER_EDIT;
    }
    for (int32_t i = 1; is_awaited && i < entry->facts.versions_count; i++) {
        has_losers |= order_is_blocked(poll, gate.rank, i);
    }
    if (has_losers && gate.state == ORDER_LOSERS) {
        return false;
    }
    if (has_losers) {
        gate.state = ORDER_LOSERS;
        gate.rank = ORDER_OTHER;
        order_put(folder, MSY_ROW_GATE, key, gate);
    } else {
        msy_rows_delete(&folder->rows, MSY_ROW_GATE, key);
    }
    msy_folder_enqueue(folder, entry->facts.versions_count > 1 ? MSY_ROW_FIRST : MSY_ROW_CHANGED,
                       &entry->record, 0);
    return false;
}

static void order_open_puts(struct order_poll *poll, bool are_edits)
{
    struct msy_folder *folder = poll->folder;
    for (struct msy_row row = {.kind = MSY_ROW_GATE};
         !poll->is_outdated && msy_folder_next(folder, &row);) {
        const struct order_gate gate = order_decode(folder, row.value);
        if (gate.state != ORDER_DELETE && (gate.rank == ORDER_EDIT) == are_edits &&
            order_open_put(poll, row.key, gate)) {
            order_count(poll, &gate, true);
        }
    }
}

static void order_delete(struct msy_folder *folder, meshsync_bytes key)
{
    struct msy_folder_record record;
    msy_folder_record_get(&folder->rows, key, &record);
    msy_rows_delete(&folder->rows, MSY_ROW_GATE, key);
    msy_folder_enqueue(folder, MSY_ROW_REMOVED, &record, 0);
}

/* Copies the topmost deleted directory above a key, with its slash. The result may be empty. */
static meshsync_bytes order_directory(struct msy_folder *folder, const struct msy_row *row,
                                      uint8_t directory[MSY_ROW_KEY_BYTES])
{
    const size_t len = strlen(msy_folder_deleted_parent(folder, (const char *)row->bytes));
    return msy_bytes(memcpy(directory, row->bytes, len + (len > 0)), len + (len > 0));
}

/* A deleted directory is not worth keeping if it never got a file far larger than the rest. */
static void order_drop_fragment(struct msy_folder *folder, const struct msy_row *skipped,
                                uint64_t size)
{
    uint8_t directory[MSY_ROW_KEY_BYTES];
    const meshsync_bytes prefix = order_directory(folder, skipped, directory);
    uint64_t bytes = 0;
    for (int drops = 0; drops <= 1 && prefix.len > 0; drops++) {
        for (struct msy_row row = {.kind = MSY_ROW_GATE, .prefix = prefix};
             bytes < size / ORDER_FRAGMENT_SHARE && msy_folder_next(folder, &row);) {
            struct msy_folder_record record;
            if (drops) {
                order_delete(folder, row.key);
            } else {
                msy_folder_record_get(&folder->rows, row.key, &record);
                bytes += record.copies_count > 0 ? record.copies[0].content.root.size : 0;
            }
        }
    }
}

static void order_survey_skipped(struct order_poll *poll)
{
    struct msy_folder *folder = poll->folder;
    for (struct msy_row row = {.kind = MSY_ROW_SKIPPED}; msy_folder_next(folder, &row);) {
        /* The rows of release 0.4 have no value. */
        const struct order_gate gate =
            row.value.len > 0 ? order_decode(folder, row.value) : (struct order_gate){.hlc = 0};
        msy_folder_due(&order_author(poll, 0)->skipped, gate.hlc);
        msy_folder_due(&order_author(poll, gate.author)->skipped, gate.hlc);
        if (gate.size >= ORDER_STATUS_BYTES) {
            order_drop_fragment(folder, &row, gate.size);
        }
    }
}

/* True if any deletion in a deleted directory waits. */
static bool order_directory_waits(struct order_poll *poll, meshsync_bytes prefix)
{
    bool waits = false;
    for (struct msy_row row = {.kind = MSY_ROW_GATE, .prefix = prefix};
         msy_folder_next(poll->folder, &row);) {
        struct order_gate gate = order_decode(poll->folder, row.value);
        waits |= gate.state == ORDER_DELETE && order_waits(poll, row.key, &gate);
    }
    return waits;
}

static void order_open_deletions(struct order_poll *poll)
{
    struct msy_folder *folder = poll->folder;
    uint8_t directory[MSY_ROW_KEY_BYTES];
    meshsync_bytes prefix = {directory, 0};
    bool waits = false;
    bool has_opened = false;
    for (struct msy_row row = {.kind = MSY_ROW_GATE}; msy_folder_next(folder, &row);) {
        struct order_gate gate = order_decode(folder, row.value);
        struct msy_folder_record record = {.copies_count = 0};
        if (gate.state != ORDER_DELETE) {
            continue;
        }
        if (poll->count > 0 && (prefix.len == 0 || memcmp(row.bytes, directory, prefix.len) != 0)) {
            prefix = order_directory(folder, &row, directory);
            waits = prefix.len > 0 ? order_directory_waits(poll, prefix)
                                   : order_waits(poll, row.key, &gate);
        }
        if (waits) {
            msy_folder_record_get(&folder->rows, row.key, &record);
        }
        if (record.copies_count > 0) {
            folder->has_waiting_deletions = true;
        } else {
            order_delete(folder, row.key);
            has_opened = true;
        }
    }
    /* A new file that still does not fit on the disk stops the deletions of its batch. */
    if (has_opened) {
        msy_folder_enqueue_index(folder, MSY_ROW_PROBLEM, true);
    }
}

void msy_order_poll(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct order_poll poll = {.folder = folder, .entry = entry};
    struct msy_cstore_totals totals;
    poll.authors = msy_new(folder->alloc, ORDER_AUTHORS * sizeof *poll.authors);
    if (poll.authors == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    poll.spare_bytes = msy_cstore_totals(folder->contents, &totals) == MESHSYNC_OK
                           ? totals.spare_bytes
                           : UINT64_MAX;
    folder->lacks_space = false;
    folder->has_waiting_deletions = false;
    folder->awaited[0] = 0;
    (void)order_author(&poll, 0);
    order_survey(&poll);
    /* A large transfer must be able to pass through a content store on a smaller disk. */
    if (folder->lacks_space && folder->progress.totals.pending > MSY_FOLDER_GROUP_FILES_MAX &&
        !poll.has_deletions) {
        poll.count = 0;
    }
    order_open_puts(&poll, false);
    if (poll.count > 0 && (poll.has_edits || poll.has_deletions) && !poll.is_outdated) {
        order_survey_rounds(&poll);
        order_survey_skipped(&poll);
    }
    if (poll.has_edits) {
        order_open_puts(&poll, true);
    }
    if (!poll.is_outdated) {
        if (poll.has_deletions) {
            order_open_deletions(&poll);
        }
        folder->lacks_rounds = false;
        msy_folder_clear(folder, MSY_ROW_SKIPPED);
    }
    folder->has_new_contents |= poll.is_outdated;
    folder->has_gates = msy_rows_any(&folder->rows, MSY_ROW_GATE);
    msy_free(folder->alloc, poll.authors, ORDER_AUTHORS * sizeof *poll.authors);
    msy_free(folder->alloc, poll.blocked, poll.cap * sizeof *poll.blocked);
}

uint64_t msy_order_get(struct msy_folder *folder, struct msy_folder_entry *entry,
                       const char *pattern)
{
    uint64_t count = 0;
    for (struct msy_row row = {.kind = MSY_ROW_GATE}; msy_folder_next(folder, &row);) {
        const struct order_gate gate = order_decode(folder, row.value);
        msy_folder_record_get(&folder->rows, row.key, &entry->record);
        if (!msy_file_path_is_selected(pattern, entry->record.path)) {
            continue;
        }
        msy_folder_read_versions(folder, entry);
        /* Deletions go on waiting for a new file that lacks bytes. */
        if (entry->facts.versions_count > 0 &&
            (gate.rank != ORDER_NEW || order_has_bytes(folder, &entry->facts.versions[0]))) {
            msy_rows_delete(&folder->rows, row.kind, row.key);
            msy_folder_enqueue(folder, MSY_ROW_CHANGED, &entry->record, 0);
            count++;
        }
    }
    return count;
}

/* ---- The effect on one key ---- */

static bool order_is_on_disk(const struct msy_folder_facts *facts, int32_t index)
{
    for (int32_t i = 0; i < facts->files_count; i++) {
        if (facts->files[i].is_present &&
            msy_folder_content_equal(&facts->files[i].now, &facts->versions[index].content)) {
            return true;
        }
    }
    return false;
}

const char *msy_order_withhold(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_folder_facts *facts = &entry->facts;
    struct order_gate gate;
    const char *reason = NULL;
    bool has_files = false;
    if (!folder->has_gates) {
        return NULL;
    }
    const bool is_gated = order_get(folder, entry->record.key, &gate);
    for (int32_t i = 0; i < facts->files_count; i++) {
        /* Compaction also takes a version out of the history. */
        struct msy_folder_file *file = &facts->files[i];
        file->is_erased =
            file->is_erased && msy_past_read(folder, entry->record.key, UINT64_MAX).has_erasure;
        has_files |= file->is_present && !file->is_erased;
    }
    if (facts->versions_count == 0) {
        return is_gated && has_files ? "is deleted once earlier files have arrived" : NULL;
    }
    for (int32_t i = facts->versions_count - 1; i >= 0; i--) {
        struct msy_folder_version *version = &facts->versions[i];
        if (!version->is_available || version->local == NULL || order_is_on_disk(facts, i)) {
            continue;
        }
        if (is_gated && (i > 0 || gate.state != ORDER_LOSERS)) {
            reason = "waits for related files";
            version->is_available = false;
        }
    }
    return reason;
}

void msy_order_explain(struct msy_folder *folder)
{
    const struct msy_folder_totals *totals = &folder->progress.totals;
    const bool waits = folder->awaited[0] != 0;
    (void)msy_fail(&folder->reason, MESHSYNC_E_TIMEOUT,
                   "files that have yet to arrive: %llu (%llu bytes)%s%s%s",
                   (unsigned long long)totals->pending, (unsigned long long)totals->pending_bytes,
                   !waits                          ? ""
                   : folder->has_waiting_deletions ? "; deletions wait for "
                                                   : "; edits wait for ",
                   folder->awaited,
                   folder->lacks_space ? "; the disk is full: free space, clean up old file "
                                         "versions, or release files from the folder"
                   : waits             ? "; if it never comes, release it from the folder"
                                       : "");
}
