/* SPDX-License-Identifier: Apache-2.0 */
/* The three-way merge of concurrent writes. The notes tell which tokens each side and their base
 * had. The merge keeps the order of the tokens, and decides which appear and which start a line. */
#include <stdlib.h>

#include "ml/text/tokens.h"

enum { OURS, THEIRS, BASE, MERGED, VERSIONS };
enum { RESOLVE_SEARCH_STEPS = 1 << 24 }; /* Bounds the search for repeated words in one merge. */

/* A token in each version. */
struct cell {
    struct msy_token *token;
    uint32_t line[MERGED]; /* Counted from 1. */
    uint32_t low, high;    /* If one side added it: the range of base tokens that it replaces. */
    uint32_t home;         /* The line of the base that it belongs to, or 0 on a new line. */
    uint8_t in[VERSIONS];
    bool whole;  /* True if it is on a line that only one side has. */
    bool first;  /* True if it starts a version. */
    bool split;  /* True if a side has split a line of the base here. */
    bool agreed; /* True if both sides had seen its removal, which one side has repeated. */
    bool joined[BASE];
};

struct resolve {
    struct cell *cells;
    size_t count, steps, walked;
    struct cell **added[BASE]; /* Space for the new tokens of each side. */
    uint8_t ending;
    bool local; /* True if the sides are transactions of one writer. */
    struct msy_stored_text *text;
};

/* New tokens of one side. */
struct piece {
    struct cell **at;
    size_t count;
};

static bool resolve_breaks(uint8_t state)
{
    return (state & MSY_TOKEN_LEAD) >= MSY_TOKEN_LF;
}

static bool resolve_is_blank(const struct cell *cell)
{
    return cell->token->body.len == 1 && cell->token->body.data[0] == ' ';
}

static bool resolve_is_new(const struct cell *cell, int side)
{
    return cell->in[side] && !cell->in[!side] && !cell->in[BASE];
}

static void resolve_flag(struct cell *cell)
{
    cell->in[MERGED] |= cell->in[MERGED] ? MSY_TOKEN_CONFLICT : 0;
}

/* ---- The versions ---- */

/* Applies the writes of exactly these sides, or all for -1. As in a map, a value survives a
 * concurrent removal. */
static uint8_t resolve_replay(const struct msy_token *token, int sides, uint8_t state)
{
    const struct msy_note *writer = NULL;
    for (size_t i = 0; i < token->edits; i++) {
        const struct msy_note_entry *entry = &token->entries[i];
        if ((sides < 0 || entry->note->sides == sides) &&
            (entry->now || writer == NULL || msy_note_includes(entry->note, writer))) {
            const bool marks = entry->was && ((entry->was | entry->now) & MSY_TOKEN_CONFLICT) != 0;
            state = entry->now;
            writer = state && !marks ? entry->note : NULL;
        }
    }
    return state;
}

bool msy_token_is_untracked(const struct msy_token *token)
{
    bool known = token->edits > 0 && !token->stored && !resolve_replay(token, -1, 0);
    for (size_t i = 0; i < token->edits && !known; i++) {
        const struct msy_note_entry *entry = &token->entries[i];
        known = (entry->now & MSY_TOKEN_LEAD) == token->stored;
        for (size_t k = i + 1; k < token->edits && known; k++) {
            known = !msy_note_includes(token->entries[k].note, entry->note);
        }
    }
    return !known;
}

static void resolve_view(struct cell *cell, bool first)
{
    const struct msy_token *token = cell->token;
    uint8_t *in = cell->in;
    in[OURS] = in[THEIRS] = in[BASE] = token->stored;
    cell->agreed = false;
    if (!msy_token_is_untracked(token)) {
        cell->agreed =
            !token->stored && !resolve_replay(token, 1 << OURS | 1 << THEIRS, MSY_TOKEN_INLINE);
        in[BASE] = resolve_replay(token, 1 << OURS | 1 << THEIRS, token->entries->was);
        for (size_t i = token->edits; i-- > 0;) {
            const int sides = token->entries[i].note->sides;
            in[BASE] =
                sides == 1 << OURS || sides == 1 << THEIRS ? token->entries[i].was : in[BASE];
        }
        in[OURS] = resolve_replay(token, 1 << OURS, in[BASE]);
        in[THEIRS] = resolve_replay(token, 1 << THEIRS, in[BASE]);
    }
    in[OURS] = first ? in[OURS] : in[MERGED];
    in[MERGED] = in[OURS] == in[BASE] ? in[THEIRS] : in[BASE] && !in[THEIRS] ? 0 : in[OURS];
    cell->first = cell->whole = cell->split = cell->joined[OURS] = cell->joined[THEIRS] = false;
}

static void resolve_number_lines(struct resolve *merge, int version)
{
    uint32_t line = 0;
    for (struct cell *cell = merge->cells; cell < merge->cells + merge->count; cell++) {
        const uint8_t state = cell->in[version];
        cell->first |= state && line == 0;
        line += state && (line == 0 || resolve_breaks(state));
        cell->line[version] = line;
        merge->ending = resolve_breaks(state) ? state & MSY_TOKEN_LEAD : merge->ending;
    }
}

static size_t resolve_line_end(const struct resolve *merge, size_t start, int version)
{
    size_t end = start + 1;
    while (end < merge->count && !resolve_breaks(merge->cells[end].in[version])) {
        end++;
    }
    return end;
}

/* Returns 0 if a token of a range is on the line before it, 2 if on the line after it, else 1. */
static int resolve_part(const struct resolve *merge, size_t start, size_t at, size_t end,
                        int version)
{
    const uint32_t line = merge->cells[at].line[version];
    return start > 0 && merge->cells[start - 1].line[version] == line      ? 0
           : end < merge->count && merge->cells[end].line[version] == line ? 2
                                                                           : 1;
}

/* Describes what a side did between each two tokens that it kept. */
static void resolve_describe(struct resolve *merge, int side)
{
    struct cell *cells = merge->cells;
    uint32_t low = 0;
    bool begun = !merge->text->may_rejoin;
    for (size_t start = 0, end = 0; start < merge->count; start = ++end) {
        uint32_t high = low;
        for (; end < merge->count && !(cells[end].in[BASE] && cells[end].in[side]); end++) {
            high += cells[end].in[BASE] != 0;
        }
        const bool inner = start > 0 && end < merge->count;
        const bool had = !inner || cells[start - 1].line[BASE] != cells[end].line[BASE];
        const bool has = !inner || cells[start - 1].line[side] != cells[end].line[side];
        /* Divides the removed tokens into the end of a line, whole lines, and a start. */
        uint32_t cuts[] = {low, low, high, high};
        for (size_t i = start; i < end; i++) {
            cuts[1] += cells[i].in[BASE] && resolve_part(merge, start, i, end, BASE) == 0;
            cuts[2] -= cells[i].in[BASE] && resolve_part(merge, start, i, end, BASE) == 2;
        }
        for (size_t i = start; i <= end && i < merge->count; i++) {
            const bool splits =
                !had && resolve_breaks(cells[i].in[side]) && !resolve_breaks(cells[i].in[!side]);
            cells[i].split |= splits && begun;
            merge->text->rejoined |= splits && !begun;
            begun |= cells[i].in[BASE] && !cells[i].agreed;
            cells[i].joined[side] = had && !has && resolve_breaks(cells[i].in[BASE]);
            if (resolve_is_new(&cells[i], side)) {
                const int part = resolve_part(merge, start, i, end, side);
                cells[i].low = had && has ? cuts[part] : low;
                cells[i].high = had && has ? cuts[part + 1] : high;
            }
        }
        low = high + 1;
    }
}

/* ---- Removed lines ---- */

/* Returns true if a side has nothing left of the base's line around a token. */
static bool resolve_lacks_line(const struct resolve *merge, size_t at, int side)
{
    const struct cell *cells = merge->cells;
    while (at > 0 && !resolve_breaks(cells[at].in[BASE])) {
        at--;
    }
    for (const size_t end = resolve_line_end(merge, at, BASE); at < end; at++) {
        if (cells[at].in[BASE] && cells[at].in[side]) {
            return false;
        }
    }
    return true;
}

/* Flags the words that a side added to a line that the other removed. They keep their own line. */
static void resolve_removed_lines(struct resolve *merge, int side)
{
    struct cell *cells = merge->cells;
    for (size_t start = 0, end = 0; start < merge->count; start = end) {
        size_t old = SIZE_MAX;
        bool adds = false;
        bool shared = false;
        bool disputed = false;
        end = resolve_line_end(merge, start, side);
        for (size_t i = start; i < end; i++) {
            adds |= resolve_is_new(&cells[i], side);
            shared |= cells[i].in[side] && cells[i].in[!side];
            if (cells[i].in[side] && cells[i].in[BASE]) {
                old = i;
                disputed |= !cells[i].agreed;
            }
        }
        const bool orphaned = adds && old != SIZE_MAX && !shared;
        const bool removed = orphaned && resolve_lacks_line(merge, old, !side);
        for (struct cell *cell = cells + start; cell < cells + end; cell++) {
            cell->whole |= resolve_is_new(cell, side) && (removed || (old == SIZE_MAX && !shared));
            if (orphaned && disputed && cell->in[side]) {
                resolve_flag(cell);
            }
        }
    }
}

/* ---- Words that both sides added ---- */

static bool resolve_same(struct resolve *merge, const struct cell *a, const struct cell *b)
{
    return merge->steps++ < RESOLVE_SEARCH_STEPS && a->in[MERGED] && b->in[MERGED] &&
           a->token->body.len > 0 && msy_bytes_equal(a->token->body, b->token->body);
}

static bool resolve_at_line(struct piece piece, size_t at)
{
    return at == 0 || at == piece.count || resolve_breaks(piece.at[at]->in[MERGED]);
}

/* Drops a token, whose side then counts as having the other side's equal one. */
static void resolve_unite(struct cell *dropped, struct cell *kept)
{
    const int side = dropped->in[OURS] ? OURS : THEIRS;
    kept->in[side] = dropped->in[side];
    kept->line[side] = dropped->line[side];
    dropped->in[MERGED] = dropped->in[side] = MSY_TOKEN_ABSENT;
    dropped->split = false;
}

/* Drops `inner` if `outer` contains it. */
static bool resolve_absorb(struct resolve *merge, struct piece outer, struct piece inner,
                           bool lines)
{
    for (size_t at = 0; at + inner.count <= outer.count; at++) {
        size_t same = 0;
        while (same < inner.count && resolve_same(merge, outer.at[at + same], inner.at[same])) {
            same++;
        }
        if (same == inner.count &&
            (!lines || (resolve_at_line(outer, at) && resolve_at_line(outer, at + same)))) {
            for (size_t i = 0; i < same; i++) {
                resolve_unite(inner.at[i], outer.at[at + i]);
            }
            return true;
        }
    }
    return false;
}

/* Drops the words that two replacements share at their ends. `a` precedes `b`. Returns true if one
 * continues the other. */
static bool resolve_trim(struct resolve *merge, struct piece a, struct piece b)
{
    const size_t most = a.count < b.count ? a.count : b.count;
    const bool staggered = a.at[0]->low < b.at[0]->low && a.at[0]->high < b.at[0]->high;
    for (size_t count = most; staggered && count > 0; count--) {
        if (resolve_absorb(merge, (struct piece){a.at + a.count - count, count},
                           (struct piece){b.at, count}, false)) {
            return true;
        }
    }
    size_t same = 0;
    for (; same < most && resolve_same(merge, a.at[same], b.at[same]); same++) {
        resolve_unite(b.at[same], a.at[same]);
    }
    for (; same < most && resolve_same(merge, a.at[--a.count], b.at[--b.count]); same++) {
        resolve_unite(a.at[a.count], b.at[b.count]);
    }
    return false;
}

/* Returns true if two blocks of new lines have a line of several words in common. */
static bool resolve_share_line(struct resolve *merge, struct piece a, struct piece b)
{
    for (size_t x = 0; x < a.count && merge->steps < RESOLVE_SEARCH_STEPS; x++) {
        for (size_t y = 0; resolve_at_line(a, x) && y < b.count; y++) {
            size_t n = 0;
            while (x + n < a.count && y + n < b.count &&
                   resolve_same(merge, a.at[x + n], b.at[y + n]) && resolve_at_line(b, y)) {
                if (++n > 1 && resolve_at_line(a, x + n) && resolve_at_line(b, y + n)) {
                    return true;
                }
            }
        }
    }
    return false;
}

/* Returns true if two new tokens of different sides belong to one line of the base. */
static bool resolve_in_one_line(const struct cell *a, const struct cell *b)
{
    return !resolve_breaks(b->in[MERGED]) || resolve_breaks(a->in[MERGED]) || a->first || b->split;
}

/* Compares what the two sides added in one place. `a` precedes `b`. */
static void resolve_meet(struct resolve *merge, struct piece a, struct piece b)
{
    const struct cell *x = a.at[0];
    const struct cell *y = b.at[0];
    const bool inserts = x->low == x->high || y->low == y->high;
    const bool overlap = x->low < y->high && y->low < x->high;
    const bool lines = x->whole && y->whole;
    const struct piece outer = a.count >= b.count ? a : b;
    const struct piece inner = a.count >= b.count ? b : a;
    const size_t replaced = outer.at[0]->high - outer.at[0]->low;
    const bool within = inner.at[0]->low == inner.at[0]->high && x->whole == y->whole &&
                        (outer.count >= inner.count + replaced || outer.count == inner.count);
    if (x->low > y->high || y->low > x->high || !(lines || overlap || resolve_in_one_line(x, y)) ||
        ((lines || overlap || within || (inserts && a.count == b.count && x->whole == y->whole)) &&
         resolve_absorb(merge, outer, inner, lines && (inserts || !overlap)))) {
        return;
    }
    const bool conflict = overlap ? x->whole || y->whole || !resolve_trim(merge, a, b)
                                  : lines && resolve_share_line(merge, a, b);
    for (size_t i = 0; conflict && i < a.count + b.count; i++) {
        resolve_flag(i < a.count ? a.at[i] : b.at[i - a.count]);
    }
}

/* Returns the adjacent new lines, or the adjacent new words of one line, that start at a token. */
static struct piece resolve_piece(struct cell **at, struct cell **end, int side)
{
    struct piece piece = {at, 1};
    while (at + piece.count < end && at[piece.count]->low == at[0]->low &&
           at[piece.count]->whole == at[0]->whole &&
           (at[0]->whole || at[piece.count]->line[side] == at[0]->line[side])) {
        piece.count++;
    }
    return piece;
}

static void resolve_fold(struct resolve *merge)
{
    struct cell **ends[] = {merge->added[OURS], merge->added[THEIRS]};
    for (struct cell *cell = merge->cells; cell < merge->cells + merge->count; cell++) {
        const int side = cell->in[OURS] ? OURS : THEIRS;
        if (resolve_is_new(cell, side)) {
            *ends[side]++ = cell;
        }
    }
    struct cell **first = merge->added[THEIRS];
    for (struct piece a = {merge->added[OURS], 0}; (a.at += a.count) < ends[OURS];) {
        a = resolve_piece(a.at, ends[OURS], OURS);
        while (first < ends[THEIRS] && first[0]->high < a.at[0]->low) {
            first++;
        }
        for (struct piece b = {first, 0};
             (b.at += b.count) < ends[THEIRS] && b.at[0]->low <= a.at[0]->high;) {
            b = resolve_piece(b.at, ends[THEIRS], THEIRS);
            if (a.at[0]->in[MERGED] && b.at[0]->in[MERGED]) {
                resolve_meet(merge, a.at[0] < b.at[0] ? a : b, a.at[0] < b.at[0] ? b : a);
            }
        }
    }
}

/* ---- Edits of words that the other side removed ---- */

/* Flags new words that replace removed ones, or that lie within a removed passage. */
static void resolve_flag_orphans(struct resolve *merge, int side)
{
    struct cell **base = merge->added[OURS];
    struct cell **added = merge->added[THEIRS];
    size_t count = 0;
    for (struct cell *cell = merge->cells; cell < merge->cells + merge->count; cell++) {
        if (cell->in[BASE]) {
            base[count++] = cell;
        } else if (resolve_is_new(cell, side)) {
            *added++ = cell;
        }
    }
    for (struct piece piece = {merge->added[THEIRS], 0}; (piece.at += piece.count) < added;) {
        piece = resolve_piece(piece.at, added, side);
        size_t low = piece.at[0]->low;
        size_t high = piece.at[0]->high;
        if (low == high && low > 0 && high < count &&
            base[low - 1]->line[BASE] == base[high]->line[BASE]) {
            low--;
            high++;
        }
        bool orphan = low < high && !resolve_is_blank(base[high - 1]);
        for (size_t i = low; i < high && orphan; i++) {
            orphan = !base[i]->in[!side];
        }
        /* The other side has not just removed the words if it shares part of their replacement. */
        const struct cell *end = high < count ? base[high] : merge->cells + merge->count;
        for (const struct cell *cell = orphan ? base[low] : end; cell < end && orphan; cell++) {
            orphan = !(cell->in[OURS] && cell->in[THEIRS]);
        }
        for (size_t i = 0; i < piece.count && orphan; i++) {
            resolve_flag(piece.at[i]);
        }
    }
}

/* Flags the new lines of a side that may be a removed line, of which only the length is known. */
static void resolve_flag_copies(struct resolve *merge, size_t old, int side)
{
    for (size_t start = 0, end = 0; start < merge->count && merge->steps < RESOLVE_SEARCH_STEPS;
         start = end) {
        size_t count = 0;
        bool same = true;
        end = resolve_line_end(merge, start, side);
        merge->steps += end - start;
        for (const struct cell *cell = merge->cells + start; same && cell < merge->cells + end;
             cell++) {
            if (cell->in[side]) {
                same = !cell->in[BASE];
                count++;
            }
        }
        for (size_t i = start; same && count == old && i < end; i++) {
            if (merge->cells[i].in[side]) {
                resolve_flag(&merge->cells[i]);
            }
        }
    }
}

/* A line that a side moved still has the words that the other side removed from it. */
static void resolve_flag_moves(struct resolve *merge, int side)
{
    for (size_t start = 0, end = 0; start < merge->count; start = end) {
        size_t old = 0;
        size_t kept[BASE] = {0, 0};
        end = resolve_line_end(merge, start, BASE);
        for (struct cell *cell = merge->cells + start; cell < merge->cells + end; cell++) {
            if (cell->in[BASE]) {
                old++;
                kept[OURS] += cell->in[OURS] != 0;
                kept[THEIRS] += cell->in[THEIRS] != 0;
            }
        }
        if (kept[side] == 0 && kept[!side] > 0 && kept[!side] < old) {
            resolve_flag_copies(merge, old, side);
        }
    }
}

/* ---- Edits of the same or adjacent words ---- */

static bool resolve_anchors(const struct cell *cell, int side)
{
    return cell->in[BASE] && cell->in[side] && !cell->agreed;
}

/* A new word belongs to the base's line of the nearest old word on its own line. */
static void resolve_find_homes(struct resolve *merge, int side)
{
    struct cell *cells = merge->cells;
    for (size_t start = 0, end = 0; start < merge->count; start = end) {
        uint32_t home = 0;
        end = resolve_line_end(merge, start, side);
        for (size_t i = start; i < end && home == 0; i++) {
            home = resolve_anchors(&cells[i], side) ? cells[i].line[BASE] : 0;
        }
        for (size_t i = start; i < end; i++) {
            home = resolve_anchors(&cells[i], side) ? cells[i].line[BASE] : home;
            cells[i].home = cells[i].in[side] && home != 0 ? home : cells[i].home;
        }
    }
}

static bool resolve_is_kept(const struct cell *cell)
{
    return cell->in[BASE] && cell->in[OURS] && cell->in[THEIRS];
}

/* Flags the new words of a range. If there are none, the words around it stand for them. */
static void resolve_flag_range(struct resolve *merge, size_t start, size_t end)
{
    struct cell *cells = merge->cells;
    const uint32_t home = cells[start].home;
    bool shown = false;
    for (struct cell *cell = cells + start; cell < cells + end; cell++) {
        if (cell->in[MERGED] && (cell->home != 0 || cell->low < cell->high)) {
            resolve_flag(cell);
            shown = true;
        }
    }
    if (shown) {
        return;
    }
    end = start;
    while (start > 0 && !cells[start].in[MERGED] && merge->walked++ < RESOLVE_SEARCH_STEPS) {
        start--;
    }
    while (end + 1 < merge->count && !cells[end].in[MERGED] &&
           merge->walked++ < RESOLVE_SEARCH_STEPS) {
        end++;
    }
    const bool left = cells[start].in[MERGED] && cells[start].home == home;
    const bool right = cells[end].in[MERGED] && cells[end].home == home;
    if (left || !right) {
        resolve_flag(&cells[start]);
    }
    if (right || !left) {
        resolve_flag(&cells[end]);
    }
}

/* Flags each part of a line between two kept words that both sides changed, but differently. */
static void resolve_flag_overlaps(struct resolve *merge)
{
    struct cell *cells = merge->cells;
    for (size_t i = 0; i < merge->count; i++) {
        cells[i].home = cells[i].in[BASE] && !cells[i].agreed ? cells[i].line[BASE] : 0;
    }
    resolve_find_homes(merge, OURS);
    resolve_find_homes(merge, THEIRS);
    for (size_t start = 0, end = 0; start<merge->count; start = end> start ? end : start + 1) {
        const uint32_t home = cells[start].home;
        bool ours = false, theirs = false, differ = false, removes = false;
        for (end = start; home != 0 && end < merge->count && !resolve_is_kept(&cells[end]) &&
                          (cells[end].home == home || cells[end].home == 0);
             end++) {
            const uint8_t *in = cells[end].in;
            if (cells[end].home != 0 && !cells[end].agreed && !resolve_is_blank(&cells[end])) {
                ours |= !in[OURS] != !in[BASE];
                theirs |= !in[THEIRS] != !in[BASE];
                removes |= in[BASE] != 0;
                differ |= !in[OURS] != !in[THEIRS];
            }
        }
        /* Threads that add to one text, such as a log, do not contradict each other. */
        if (ours && theirs && differ && (removes || !merge->local)) {
            resolve_flag_range(merge, start, end);
        }
    }
}

/* ---- Line endings ---- */

/* Returns true if no further token of a side's line remains in a direction. */
static bool resolve_is_edge(const struct resolve *merge, const struct cell *cell, int step)
{
    const int side = cell->in[OURS] ? OURS : THEIRS;
    for (ptrdiff_t i = cell - merge->cells + step; i >= 0 && (size_t)i < merge->count; i += step) {
        if (merge->cells[i].in[side] && merge->cells[i].in[MERGED]) {
            return merge->cells[i].line[side] != cell->line[side];
        }
    }
    return true;
}

/* Returns true if a line ends between two tokens that are adjacent in the merge. */
static bool resolve_separates(const struct resolve *merge, const struct cell *a,
                              const struct cell *b)
{
    bool knows[MERGED];
    bool apart[MERGED];
    for (int version = 0; version < MERGED; version++) {
        knows[version] = a->in[version] && b->in[version];
        apart[version] = a->line[version] != b->line[version];
    }
    if (knows[OURS] && knows[THEIRS]) {
        return apart[OURS] == apart[THEIRS] ? apart[OURS] : !knows[BASE] || !apart[BASE];
    }
    const int side = knows[OURS] ? OURS : THEIRS;
    bool joined = false;
    for (const struct cell *cell = a + 1; cell <= b; cell++) {
        if (cell->split) {
            return true;
        }
        joined |= cell->joined[!side];
    }
    if (knows[side]) {
        return apart[side] && (!joined || a->whole || b->whole);
    }
    return a->whole || b->whole || (resolve_is_edge(merge, a, 1) && resolve_is_edge(merge, b, -1));
}

static void resolve_break_lines(struct resolve *merge)
{
    const struct cell *last = NULL;
    for (struct cell *cell = merge->cells; cell < merge->cells + merge->count; cell++) {
        const uint8_t state = cell->in[MERGED];
        if (state) {
            const int ending = resolve_breaks(state) ? state & MSY_TOKEN_LEAD : merge->ending;
            const bool breaks = last != NULL && resolve_separates(merge, last, cell);
            cell->in[MERGED] =
                (uint8_t)((state & MSY_TOKEN_CONFLICT) | (breaks ? ending : MSY_TOKEN_INLINE));
            last = cell;
        }
    }
}

/* Lists the merged tokens of a line. Sets a bit in *sides for each side that has them all, and in
 * *added for the side that added them all. */
static struct piece resolve_line(struct resolve *merge, size_t start, struct cell **at, int *sides,
                                 int *added)
{
    struct piece line = {at, 0};
    *sides = *added = 1 << OURS | 1 << THEIRS;
    for (const size_t end = resolve_line_end(merge, start, MERGED); start < end; start++) {
        struct cell *cell = &merge->cells[start];
        if (cell->in[MERGED]) {
            at[line.count++] = cell;
            *sides &= (cell->in[OURS] != 0) << OURS | (cell->in[THEIRS] != 0) << THEIRS;
            *added &= resolve_is_new(cell, OURS) << OURS | resolve_is_new(cell, THEIRS) << THEIRS;
        }
    }
    return line;
}

/* Drops a new line if the other side has rewritten the adjacent line to the same words. */
static void resolve_drop_rewritten(struct resolve *merge)
{
    struct piece lines[2] = {{NULL, 0}, {NULL, 0}};
    int sides[2] = {0, 0};
    int added[2] = {0, 0};
    for (size_t at = 0, k = 0; at < merge->count;
         at = resolve_line_end(merge, at, MERGED), k = !k) {
        lines[k] = resolve_line(merge, at, merge->added[k], &sides[k], &added[k]);
        const size_t copy = added[k] ? k : !k;
        if (lines[0].count == lines[1].count && added[copy] && !added[!copy] && sides[!copy] &&
            (sides[0] & sides[1]) == 0) {
            (void)resolve_absorb(merge, lines[!copy], lines[copy], false);
        }
    }
}

/* An empty text has one token, which is no blank line. */
static void resolve_drop_empty(struct resolve *merge, int side)
{
    struct cell *only = NULL;
    size_t count = 0;
    for (struct cell *cell = merge->cells; cell < merge->cells + merge->count; cell++) {
        only = cell->in[side] ? cell : only;
        count += cell->in[side] != 0;
    }
    if (count == 1 && resolve_is_blank(only) && !only->in[BASE]) {
        only->in[MERGED] = only->in[side] = MSY_TOKEN_ABSENT;
    }
}

static void resolve_pair(struct resolve *merge, bool first)
{
    for (size_t i = 0; i < merge->count; i++) {
        resolve_view(&merge->cells[i], first);
    }
    resolve_number_lines(merge, BASE);
    for (int side = OURS; side <= THEIRS; side++) {
        resolve_drop_empty(merge, side);
        resolve_number_lines(merge, side);
        resolve_describe(merge, side);
        resolve_removed_lines(merge, side);
    }
    resolve_fold(merge);
    for (int side = OURS; side <= THEIRS; side++) {
        resolve_flag_orphans(merge, side);
        resolve_flag_moves(merge, side);
    }
    resolve_break_lines(merge);
    resolve_drop_rewritten(merge);
    resolve_flag_overlaps(merge);
}

/* Flags new words that cannot be compared with a base: the sides created different texts, or the
 * other side has pruned notes since the base. */
static void resolve_flag_unrelated(struct resolve *merge, const struct msy_notes *notes, int side)
{
    size_t unseen = 0;
    bool related = false;
    bool rival = false;
    for (size_t i = 0; i < notes->count; i++) {
        unseen += notes->at[i].sides == 1 << !side;
    }
    for (size_t i = 0; i < merge->count; i++) {
        related |= merge->cells[i].in[BASE] != 0;
        rival |= resolve_is_new(&merge->cells[i], !side);
    }
    for (size_t i = 0; i < merge->count && (unseen >= MSY_NOTES_OWN_MAX || (rival && !related));
         i++) {
        if (resolve_is_new(&merge->cells[i], side)) {
            resolve_flag(&merge->cells[i]);
        }
    }
}

static void resolve_heads(struct resolve *merge, struct msy_notes *notes)
{
    uint64_t writer = 0;
    for (size_t i = 0, heads = 0; i < notes->count; i++) {
        for (size_t k = 0; notes->at[i].head && k <= i; k++) {
            struct msy_note *note = &notes->at[k];
            note->sides = (uint8_t)((note->sides != 0) << OURS |
                                    msy_note_includes(&notes->at[i], note) << THEIRS);
        }
        if (notes->at[i].head) {
            merge->local = heads == 0 || (merge->local && writer == notes->at[i].device);
            writer = notes->at[i].device;
        }
        if (notes->at[i].head && ++heads > 1) {
            resolve_pair(merge, heads == 2);
            resolve_flag_unrelated(merge, notes, OURS);
            resolve_flag_unrelated(merge, notes, THEIRS);
        }
    }
}

meshsync_status msy_text_resolve(struct msy_stored_text *text, meshsync_error *error)
{
    struct cell *cells = calloc(text->count + 1, sizeof *cells);
    struct cell **added = calloc(2 * text->count + 1, sizeof(struct cell *));
    const bool allocated = cells != NULL && added != NULL;
    if (allocated) {
        struct resolve merge = {cells,        text->count, 0,   0, {added, added + text->count},
                                MSY_TOKEN_LF, false,       text};
        for (size_t i = 0; i < text->count; i++) {
            cells[i].token = &text->tokens[i];
        }
        resolve_heads(&merge, &text->notes);
        for (size_t i = 0, shown = 0; i < text->count; i++) {
            const uint8_t state = text->tokens[i].body.len > 0 ? cells[i].in[MERGED] : 0;
            text->tokens[i].state =
                state && shown++ == 0 ? (state & MSY_TOKEN_CONFLICT) | MSY_TOKEN_INLINE : state;
        }
    }
    free(cells);
    free(added);
    return allocated ? MESHSYNC_OK : msy_ml_no_memory(error);
}
