/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the shared use of libpq. */
#include "drivers/postgres/client.h"

#include <inttypes.h>
#include <sodium.h>
#include <string.h>

/* Values must have one text form, whatever the defaults of the role and the database. The join
 * skips settings that this version of the server lacks. */
static const char session_sql[] =
    "SET search_path = ''; SET statement_timeout = 0;"
    "SELECT set_config(name, wanted, false) FROM pg_settings JOIN (VALUES"
    " ('DateStyle', 'ISO'), ('TimeZone', 'UTC'), ('IntervalStyle', 'iso_8601'),"
    " ('extra_float_digits', '3'), ('bytea_output', 'hex'), ('jit', 'off'),"
    " ('standard_conforming_strings', 'on'), ('client_min_messages', 'warning'),"
    " ('lock_timeout', '0'), ('transaction_timeout', '0'), ('idle_session_timeout', '0'),"
    " ('idle_in_transaction_session_timeout', '0'), ('tcp_keepalives_idle', '30'),"
    " ('tcp_keepalives_interval', '10'), ('tcp_keepalives_count', '3'),"
    " ('default_transaction_isolation', 'read committed')) v (name, wanted) USING (name)";

const char *pg_conninfo(struct driver *driver)
{
    static char *conninfo;
    (void)driver_require(driver, "conninfo_file");
    conninfo = driver_get_secret(driver, "conninfo_file");
    /* The parser's own message could quote the password. */
    PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
    if (options == NULL || strpbrk(conninfo, "=:") == NULL) {
        driver_fail(DRIVER_FATAL, "conninfo_file has no valid connection string; write "
                                  "\"host=HOST dbname=NAME user=ROLE\" or a postgresql:// URI");
    }
    /* Part of such a password would become the host or the port, and appear in errors. */
    for (const PQconninfoOption *at = options; at->keyword != NULL; at++) {
        const char *value = at->val != NULL ? at->val : "";
        if ((strcmp(at->keyword, "port") == 0 && value[strspn(value, "0123456789, ")] != '\0') ||
            (strcmp(at->keyword, "host") == 0 && strchr("/@", *value) == NULL &&
             strchr(value, '@') != NULL)) {
            driver_fail(DRIVER_FATAL,
                        "the connection string in conninfo_file has an invalid %s; in a "
                        "URI, percent-encode the password",
                        at->keyword);
        }
    }
    PQconninfoFree(options);
    return conninfo;
}

PGconn *pg_open(const char *conninfo, bool replication)
{
    /* Poolers refuse this parameter, so it is sent only to override the connection string. */
    const char *plain = strstr(conninfo, "replication=") != NULL ? "false" : NULL;
    /* The connection string overrides the entries before it, but not those after it. */
    const char *const keys[] = {"fallback_application_name", "connect_timeout",  "keepalives_idle",
                                "keepalives_interval",       "tcp_user_timeout", "dbname",
                                "client_encoding",           "replication",      NULL};
    const char *const values[] = {"meshnode", "30",     "30",   "10",
                                  "60000",    conninfo, "UTF8", replication ? "database" : plain,
                                  NULL};
    return PQconnectdbParams(keys, values, 1);
}

PGconn *pg_try_connect(const char *conninfo, bool replication)
{
    PGconn *connection = pg_open(conninfo, replication);
    if (PQstatus(connection) != CONNECTION_OK) {
        return connection;
    }
    pg_run(connection, session_sql);
    /* Such a database may hold any bytes, and the server would stop at the first invalid one. */
    if (span_is(span_of(PQparameterStatus(connection, "server_encoding")), "SQL_ASCII")) {
        pg_run(connection, "SET client_encoding = 'SQL_ASCII'");
    }
    return connection;
}

PGconn *pg_connect(const char *conninfo, bool replication)
{
    PGconn *connection = pg_try_connect(conninfo, replication);
    if (PQstatus(connection) != CONNECTION_OK) {
        pg_fail(connection, NULL);
    }
    return connection;
}

bool pg_succeeded(const PGresult *result)
{
    const ExecStatusType status = PQresultStatus(result);
    return status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK || status == PGRES_COPY_OUT ||
           status == PGRES_COPY_BOTH;
}

bool pg_state_is(const PGresult *result, const char *prefix)
{
    const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    return state != NULL && strncmp(state, prefix, strlen(prefix)) == 0;
}

const char *pg_error(PGconn *connection, const PGresult *result)
{
    static struct text line;
    /* The detail is left out, because it may quote a row. */
    const char *at = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
    line.len = 0;
    for (at = at != NULL ? at : PQerrorMessage(connection); *at != '\0'; at += strspn(at, "\n\t")) {
        const size_t len = strcspn(at, "\n\t");
        text_add(&line, " ", line.len > 0);
        text_add(&line, at, len);
        at += len;
    }
    if (hint != NULL) {
        text_printf(&line, "; %s", hint);
    }
    return line.len > 0 ? text_str(&line) : "the server closed the connection";
}

void pg_fail(PGconn *connection, const PGresult *result)
{
    driver_fail(DRIVER_RETRY, "PostgreSQL: %s", pg_error(connection, result));
}

PGresult *pg_check(PGconn *connection, PGresult *result)
{
    if (!pg_succeeded(result)) {
        pg_fail(connection, result);
    }
    return result;
}

PGresult *pg_query(PGconn *connection, const char *sql, const char *first, const char *second)
{
    const char *const values[] = {first, second};
    return pg_check(connection, first == NULL ? PQexec(connection, sql)
                                              : PQexecParams(connection, sql, 1 + (second != NULL),
                                                             NULL, values, NULL, NULL, 0));
}

void pg_run(PGconn *connection, const char *sql)
{
    PQclear(pg_query(connection, sql, NULL, NULL));
}

bool pg_is_true(const PGresult *result, int row, int column)
{
    return span_is(span_of(PQgetvalue(result, row, column)), "t");
}

void pg_add_quoted(struct text *out, char quote, const char *text)
{
    text_add(out, &quote, 1);
    for (; *text != '\0'; text++) {
        text_add(out, text, 1);
        text_add(out, text, *text == quote);
    }
    text_add(out, &quote, 1);
}

uint64_t pg_hash(struct span bytes)
{
    uint8_t digest[crypto_generichash_BYTES_MIN];
    uint64_t hash = 0;
    (void)crypto_generichash(digest, sizeof digest, (const uint8_t *)bytes.data, bytes.len, NULL,
                             0);
    for (size_t i = 0; i < sizeof hash; i++) {
        hash = hash << 8 | digest[i];
    }
    return hash;
}

void pg_fit_name(struct text *name, size_t bytes_max)
{
    enum { SUFFIX_BYTES = 17 };
    const struct span whole = text_span(name);
    size_t len = 0;
    while ((uint8_t)whole.data[len] >= ' ' && whole.data[len] != 0x7f) {
        len++;
    }
    if (len == whole.len && len <= bytes_max &&
        (len < SUFFIX_BYTES || whole.data[len - SUFFIX_BYTES] != '~')) {
        return;
    }
    name->len = len < bytes_max - SUFFIX_BYTES ? len : bytes_max - SUFFIX_BYTES;
    while (name->len > 0 && ((uint8_t)whole.data[name->len] & 0xc0) == 0x80) {
        name->len--;
    }
    text_printf(name, "~%016" PRIx64, pg_hash(whole));
}
