/* SPDX-License-Identifier: Apache-2.0 */
/* Schedules and reports held rows, which wait in the ledger for other rows or for their table. */
#include <string.h>

#include "drivers/postgres/sink.h"

enum {
    HELD_CHEAP_MS = 50,       /* An attempt that takes longer gets at most a fifth of the time. */
    HELD_QUIET_MS_MAX = 30000 /* Between attempts while the sink writes nothing. */
};

/* The rows that are reported as dead letters. Younger ones usually wait for the next batch. */
#define HELD_OVERDUE "state IS NOT NULL AND since < now() - interval '2 s'"

void held_retry(struct sink *sink)
{
    const int64_t begin_ms = driver_now_ms();
    const int64_t delay_ms = sink->held_fresh   ? 0
                             : sink->held_dirty ? SINK_TICK_MS
                                                : sink->quiet_ms;
    if (!sink->holds || sink->resetting || begin_ms < sink->held_ms + delay_ms) {
        return;
    }
    PGresult *tables =
        OUT_QUERY(sink, "SET CONSTRAINTS ALL IMMEDIATE; DELETE FROM @L WHERE kind = 'problem';"
                        "SELECT target, bool_or(kind = 'unswept') FROM @L "
                        "WHERE kind IN ('held', 'unswept') GROUP BY 1 ORDER BY min(since)");
    for (int row = 0; row < PQntuples(tables); row++) {
        struct target *target = target_named(sink, PQgetvalue(tables, row, 0));
        target->solving = target_open(sink, target);
        if (target->solving && pg_is_true(tables, row, 1)) {
            out_try(sink);
            (void)OUT_RUN(sink, "SELECT key, version FROM @0 LIMIT 1", text_str(&target->name));
            if (out_tried(sink)) {
                out_resync(sink, "a table that was dropped or unavailable can be filled");
            }
            target_blame(sink, target);
        }
    }
    PQclear(tables);
    sink->quiet_ms = delay_ms < HELD_QUIET_MS_MAX ? delay_ms + SINK_TICK_MS : delay_ms;
    sink->held_fresh = false;
    sink->held_dirty = solve_held(sink);
    const int64_t took_ms = driver_now_ms() - begin_ms;
    sink->held_ms = begin_ms + (took_ms > HELD_CHEAP_MS ? 5 * took_ms : 0);
}

/* The limit leaves most of the node's capacity to other dead letters. */
static const char held_report_sql[] =
    "WITH letter AS (SELECT subject, target, key, reason FROM @L WHERE kind = 'held' AND"
    " " HELD_OVERDUE " ORDER BY target, key LIMIT 1000)"
    " SELECT jsonb_build_object('pending', EXISTS (SELECT FROM @L WHERE kind IN ('held', 'unswept')"
    "  OFFSET (SELECT count(*) FROM letter)),"
    " 'problem', (SELECT min(reason) FROM @L p WHERE kind = 'problem' AND EXISTS (SELECT FROM @L"
    "  WHERE kind IN ('held', 'unswept') AND target = p.target)),"
    " 'letters', ARRAY(SELECT jsonb_build_object('collection', coalesce(subject,"
    "  substr(target, length(#0) + 1)), 'key', key, 'reason', reason) FROM letter))";

void held_report(struct sink *sink)
{
    for (struct target *at = sink->targets; sink->holds && at != NULL; at = at->next) {
        if (at->problem.len > 0 && !at->impossible) {
            (void)OUT_RUN(sink,
                          "INSERT INTO @L (kind, target, key, reason) VALUES ('problem', #0, '', "
                          "#1) ON CONFLICT DO NOTHING",
                          text_str(&at->table), text_str(&at->problem));
        }
    }
    /* Reading all held rows after each batch of a reset would take quadratic time. */
    PGresult *found =
        sink->holds && !sink->resetting ? OUT_QUERY(sink, held_report_sql, sink->prefix) : NULL;
    const char *report = found != NULL ? PQgetvalue(found, 0, 0)
                         : sink->holds ? "{\"pending\":true}"
                                       : "{}";
    if (*sink->node != '\0' && strcmp(report, text_str(&sink->told)) != 0) {
        text_add_str(out_cleared(&sink->told), report);
        text_printf(&sink->driver->out, "{\"held\":%s}\n", report);
    }
    PQclear(found);
}
