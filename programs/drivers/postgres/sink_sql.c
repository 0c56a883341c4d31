/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the sink's statements. Nothing outlasts a transaction, so a pooler may share the session. */
#include <string.h>

#include "drivers/postgres/sink.h"

struct text *out_cleared(struct text *text)
{
    text->len = 0;
    return text;
}

static const char *out_word(struct sink *sink, const char *const *words, char name)
{
    switch (name) {
    case 'L': return text_str(&sink->ledger);
    case 'M': return text_str(&sink->mark);
    case 'S': return sink->schema;
    case 'N': return sink->node;
    case 'K': return sink->lock;
    default: return words[1 + name - '0'];
    }
}

void out_expand(struct sink *sink, struct text *out, const char *const *words)
{
    for (const char *at = words[0];; at += 2) {
        const size_t len = strcspn(at, "@#");
        text_add(out, at, len);
        at += len;
        if (*at == '\0') {
            return;
        }
        if (*at == '@') {
            text_add_str(out, out_word(sink, words, at[1]));
        } else {
            pg_add_quoted(out, '\'', out_word(sink, words, at[1]));
        }
    }
}

bool out_failed_with(const struct sink *sink, const char *prefixes)
{
    for (const char *at = prefixes; *at != '\0'; at += *at == ' ') {
        const size_t len = strcspn(at, " ");
        if (strncmp(sink->state, at, len) == 0) {
            return true;
        }
        at += len;
    }
    return false;
}

PGresult *out_query(struct sink *sink, const char *const *words, int count,
                    const char *const *values)
{
    if (sink->trying && sink->state[0] != '\0') {
        return NULL;
    }
    out_expand(sink, out_cleared(&sink->statement), words);
    const char *sql = text_str(&sink->statement);
    PGresult *result = count > 0 ? PQexecParams(sink->sql, sql, count, NULL, values, NULL, NULL, 0)
                                 : PQexec(sink->sql, sql);
    const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    if (!sink->trying || state == NULL) {
        return pg_check(sink->sql, result);
    }
    (void)snprintf(sink->state, sizeof sink->state, "%s", state);
    if (out_failed_with(sink, "08 25 53 57 58")) { /* These concern the whole server. */
        pg_fail(sink->sql, result);
    }
    text_add_str(out_cleared(&sink->error), pg_error(sink->sql, result));
    PQclear(result);
    return NULL;
}

int64_t out_count(PGresult *result)
{
    const int64_t count = result != NULL ? strtoll(PQcmdTuples(result), NULL, 10) : 0;
    PQclear(result);
    return count;
}

void out_try(struct sink *sink)
{
    pg_run(sink->sql, "SAVEPOINT s");
    sink->trying = true;
    sink->state[0] = '\0';
}

void out_abandon(struct sink *sink)
{
    (void)snprintf(sink->state, sizeof sink->state, "23000");
}

bool out_tried(struct sink *sink)
{
    sink->trying = false;
    pg_run(sink->sql, sink->state[0] == '\0' ? "RELEASE s" : "ROLLBACK TO s; RELEASE s");
    return sink->state[0] == '\0';
}

/* The search path stays, for the users' triggers. The server ends a frozen driver's transaction,
 * and an acknowledged batch must be durable. */
void out_begin(struct sink *sink, const char *mode)
{
    (void)OUT_RUN(sink,
                  "BEGIN ISOLATION LEVEL READ COMMITTED @0; SET LOCAL statement_timeout = 0; @1"
                  "SET LOCAL lock_timeout = 0; SET LOCAL jit = off; SET LOCAL TimeZone = 'UTC';"
                  "SET LOCAL DateStyle = 'ISO'; SET LOCAL IntervalStyle = 'iso_8601';"
                  "SET LOCAL extra_float_digits = 3; SET LOCAL client_min_messages = warning;"
                  "SET LOCAL standard_conforming_strings = on;"
                  "SET LOCAL idle_in_transaction_session_timeout = '30s';"
                  "SELECT set_config('synchronous_commit', 'local', true) "
                  "WHERE current_setting('synchronous_commit') = 'off'",
                  mode,
                  PQserverVersion(sink->sql) >= 170000 ? "SET LOCAL transaction_timeout = 0;" : "");
}

void out_resync(struct sink *sink, const char *reason)
{
    text_printf(out_cleared(&sink->driver->out), "{\"resync\":\"%s\"}\n", reason);
    driver_flush(sink->driver);
    driver_fail(DRIVER_RETRY, "%s", reason);
}
