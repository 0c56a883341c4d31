/* SPDX-License-Identifier: Apache-2.0 */
/* What one row must contain, computed from its whole history: a multi-value register per cell. */
#ifndef CELL_ORACLE_H
#define CELL_ORACLE_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include <meshsync/meshsync.h>

/* The expiry time is a cell too. The value 0 is a missing cell, or "never". */
enum { EXPIRY, CELLS = 4, EVENTS_MAX = 64, NO_EVENT = -1 };

typedef uint64_t event_set;
#define ONLY(event) ((event_set)1 << (event))
#define EACH(event, set)                                                                           \
    for (int event = 0; event < EVENTS_MAX; event++)                                               \
        if (((set) >> event & 1) != 0)

/* A write or a delete of the row. */
struct event {
    event_set past;  /* Every event that it follows. */
    event_set basis; /* Itself, and the writes that made the row that it edited. */
    unsigned wrote;  /* One bit for each cell that it set. A delete sets none. */
    int64_t values[CELLS];
    bool deletes, patches;
    int undone;
    event_set dropped; /* Of an undo: the deleted writes that only the undone one had kept. */
    uint64_t time;
    uint8_t actor[MESHSYNC_ACTOR_ID_BYTES];
    uint64_t due_ms;
    uint32_t site;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
};

static struct event events[EVENTS_MAX];
static event_set excluded;         /* The oracle acts as if these had never been made. */
static event_set forgotten[CELLS]; /* Applies with `excluded`. See oracle_forgotten(). */

struct oracle {
    event_set heads, basis, deleted;
    event_set must[CELLS]; /* The values that were neither overwritten nor deleted. */
    event_set may[CELLS];  /* Those, and the deleted values that a concurrent edit has kept. */
    bool forgot[CELLS];    /* True if the latest of those is forgotten. */
};

static inline event_set oracle_writers(int cell, event_set among)
{
    event_set writers = 0;
    EACH (one, among & ~excluded) {
        writers |= (events[one].wrote >> cell & 1) != 0 ? ONLY(one) : 0;
    }
    return writers;
}

static inline event_set oracle_undos(event_set among)
{
    event_set undos = 0;
    EACH (one, among) {
        undos |= events[one].undone != NO_EVENT ? ONLY(one) : 0;
    }
    return undos;
}

/* An undo replaces only the write that it undoes. */
static inline event_set oracle_register(int cell, event_set among, bool by_basis)
{
    const event_set writers = oracle_writers(cell, among);
    event_set left = writers;
    EACH (one, writers) {
        const struct event *write = &events[one];
        const event_set replaced = write->undone == NO_EVENT ? writers : ONLY(write->undone);
        left &= ~((by_basis ? write->basis : write->past) & replaced & ~ONLY(one));
    }
    return left;
}

static inline int oracle_latest(event_set among)
{
    int latest = NO_EVENT;
    EACH (one, among) {
        const struct event *a = &events[one], *b = &events[latest == NO_EVENT ? one : latest];
        const int order = memcmp(a->actor, b->actor, sizeof a->actor);
        if (a->time != b->time ? a->time > b->time : order >= 0) {
            latest = one;
        }
    }
    return latest;
}

static inline struct oracle oracle_of(event_set known)
{
    known &= ~excluded;
    struct oracle oracle = {.heads = known};
    EACH (one, known) {
        /* A write replaces the rows that its author saw deleted, even by an excluded delete. An
         * undo replaces only the rows that it builds on. */
        const event_set replaced =
            events[one].undone == NO_EVENT ? events[one].past : events[one].basis & ~ONLY(one);
        oracle.heads &= ~(replaced | (events[one].wrote == 0 ? ONLY(one) : 0));
        oracle.deleted |= events[one].deletes ? events[one].past : events[one].dropped;
        EACH (other, replaced & excluded) {
            oracle.deleted |= events[other].deletes ? events[other].past & ~events[one].basis : 0;
        }
    }
    EACH (one, oracle.heads) {
        oracle.basis |= events[one].basis;
    }
    for (int cell = 0; cell < CELLS; cell++) {
        oracle.may[cell] = oracle_register(cell, oracle.basis, true);
        const event_set gone = excluded != 0 ? oracle.may[cell] & forgotten[cell] : 0;
        oracle.forgot[cell] = gone != 0 && (gone & ONLY(oracle_latest(oracle.may[cell]))) != 0;
        oracle.may[cell] &= ~gone;
        oracle.must[cell] = oracle_register(cell, known, false) & ~oracle.deleted;
    }
    return oracle;
}

static inline int64_t oracle_shown(const struct oracle *oracle, int cell)
{
    return oracle->may[cell] != 0 ? events[oracle_latest(oracle->may[cell])].values[cell] : 0;
}

/* Returns one bit for each value of a cell other than the expiry time. */
static inline unsigned oracle_values(int cell, event_set writers)
{
    unsigned values = 0;
    EACH (one, writers) {
        values |= 1u << events[one].values[cell];
    }
    return values;
}

/* Returns the writes of a cell that remain in the row of an undo. */
static inline event_set oracle_left_by(int cell, const struct event *undo)
{
    return oracle_register(cell, undo->basis & undo->past & ~ONLY(undo->undone), true);
}

/* Returns the deleted writes that are part of the row only because an edit outlived the delete. */
static inline event_set oracle_kept_only_by(const struct oracle *oracle, int edit)
{
    event_set keepers = oracle->basis & ~oracle->deleted & ~ONLY(edit);
    event_set only = events[edit].basis & oracle->deleted;
    EACH (one, oracle_undos(oracle->basis)) {
        keepers &= ~ONLY(events[one].undone);
    }
    EACH (one, keepers) {
        only &= ~events[one].basis;
    }
    return only;
}

/* Adds to some writers of a cell the conflicts that they have brought back. */
static inline event_set oracle_with_revived(int cell, event_set writers)
{
    event_set all = writers;
    EACH (one, oracle_undos(writers)) {
        all |= oracle_left_by(cell, &events[one]);
    }
    return all;
}

/* Returns the excluded writes whose values the live rows hold in a cell, or have replaced. */
static inline event_set oracle_copied(const struct oracle *oracle, int cell)
{
    event_set copied = 0;
    EACH (one, oracle->basis & excluded) {
        copied |= (events[one].wrote >> cell & 1) != 0 ? ONLY(one) : 0;
    }
    return copied;
}

/* Returns true if the rows build on an excluded insert, which hides what it replaced. */
static inline bool oracle_is_in_doubt(const struct oracle *oracle)
{
    bool doubt = false;
    EACH (one, oracle->basis & excluded) {
        doubt = doubt || (events[one].basis == ONLY(one) && events[one].past != 0);
    }
    return doubt;
}

/* Returns the values that an excluded write replaced while it was in conflict with another. A row
 * that has merged the two does not tell whether that other write replaced them as well. */
static inline event_set oracle_contested(const struct oracle *oracle, int cell)
{
    event_set contested = 0;
    EACH (one, oracle_copied(oracle, cell)) {
        EACH (other, oracle->may[cell]) {
            if ((events[one].basis & ONLY(other)) == 0 && (events[other].basis & ONLY(one)) == 0) {
                contested |= oracle_writers(cell, events[one].basis);
            }
        }
    }
    return contested;
}

/* Returns true if a row lacks a deleted value that a device among its authors had made before, and
 * an excluded write has set that cell later. A merge with this row drops the value. */
static inline bool oracle_hides(int cell, int row, int value)
{
    bool seen = false, later = false;
    EACH (one, events[row].basis) {
        const struct event *write = &events[one];
        seen = seen || (write->site == events[value].site && (write->past & ONLY(value)) != 0);
        later = later || ((excluded & ONLY(one)) != 0 && (write->wrote >> cell & 1) != 0 &&
                          oracle_latest(ONLY(one) | ONLY(value)) == one);
    }
    return seen && later && (events[row].basis & ONLY(value)) == 0;
}

/* Returns the deleted values that authorized writes have stored such a merge over. Only authorized
 * changes have superseded their rows, so an exclusion does not bring them back. */
static inline event_set oracle_forgotten(const struct oracle *oracle, int cell)
{
    event_set gone = oracle->may[cell] & oracle->deleted;
    EACH (value, oracle->may[cell] & oracle->deleted) {
        event_set hiders = 0, mergers = 0;
        EACH (one, oracle->basis) {
            const event_set basis = events[one].basis;
            hiders |= oracle_hides(cell, one, value) ? ONLY(one) : 0;
            mergers |= (basis & ONLY(value)) != 0 && (basis & hiders) != 0 ? ONLY(one) : 0;
        }
        EACH (one, oracle->heads | (oracle->basis & excluded)) {
            const event_set basis = events[one].basis;
            gone &= ~((basis & mergers & ~excluded) == 0 ? basis & ONLY(value) : 0);
        }
    }
    return gone;
}

static inline void oracle_forget(event_set known)
{
    memset(forgotten, 0, sizeof forgotten);
    const struct oracle oracle = oracle_of(known);
    for (int cell = 0; cell < CELLS; cell++) {
        forgotten[cell] = oracle_forgotten(&oracle, cell);
    }
}

/* Returns true if the cell must be listed as a conflict: its value is forgotten, and the excluded
 * write has replaced none that could be read in its place. */
static inline bool oracle_is_unknown(const struct oracle *oracle, int cell)
{
    bool first = false;
    EACH (one, oracle_copied(oracle, cell)) {
        first = first || oracle_writers(cell, events[one].basis) == 0;
    }
    return first && oracle->forgot[cell];
}

/* Returns true if a row cannot rule that out: an excluded write builds on a row without the cell,
 * and a write has merged an excluded value of the cell with a concurrent row. */
static inline bool oracle_may_be_unknown(const struct oracle *oracle, int cell)
{
    bool unset = false, merged = false;
    EACH (one, oracle->basis) {
        const event_set basis = events[one].basis;
        EACH (before, (excluded & ONLY(one)) != 0 ? basis : 0) {
            unset = unset || oracle_writers(cell, events[before].basis) == 0;
        }
        EACH (copied, oracle_copied(oracle, cell) & basis) {
            EACH (other, basis & ~events[copied].basis) {
                merged = merged || (events[other].basis & ONLY(copied)) == 0;
            }
        }
    }
    return unset && merged;
}

static inline bool oracle_created_by_patch(int event)
{
    bool patched = false;
    EACH (one, events[event].basis) {
        patched = patched || (events[one].basis == ONLY(one) && events[one].patches);
    }
    return patched;
}

/* Returns INT64_MAX if none of these writes of the expiry time has set one. */
static inline int64_t oracle_earliest(event_set writers)
{
    int64_t earliest = INT64_MAX;
    EACH (one, writers) {
        const int64_t due_ms = events[one].values[EXPIRY];
        earliest = due_ms != 0 && due_ms < earliest ? due_ms : earliest;
    }
    return earliest;
}

/* Returns those of the writes that have set the expiry time to this value. */
static inline event_set oracle_expiring_at(event_set writers, int64_t due_ms)
{
    EACH (one, writers) {
        writers &= events[one].values[EXPIRY] == due_ms ? ~(event_set)0 : ~ONLY(one);
    }
    return writers;
}

#endif
