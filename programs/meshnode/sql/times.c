/* SPDX-License-Identifier: Apache-2.0 */
/* Adds to times and subtracts them, to the nanosecond. */
#include <string.h>

#include "sql/scalars.h"

enum { TIMES_DAYS_MAX = 100000000 /* About the range of a "time" column. */ };

bool sql_as_time(struct sql_value value, int kind, sql_units *ns)
{
    int64_t days = 0;
    int64_t rest = 0;
    const bool good =
        value.type == SQLITE_TEXT &&
        sql_parse_time(kind == SQL_T_CLOCK ? SQL_CLOCK : SQL_TIME, value.bytes, &days, &rest);
    *ns = (sql_units)days * SQL_DAY_NS + rest;
    return good;
}

static bool times_out_of_range(struct sql_query *query)
{
    return sql_fail(query, MESHSYNC_E_TYPE,
                    "a time is more than 270,000 years from now; check the unit of its numbers");
}

bool sql_of_time(struct sql_query *query, sql_units ns, int kind, char room[SQL_SCALAR_BYTES],
                 struct sql_value *out)
{
    const sql_units days = ns / SQL_DAY_NS - (ns % SQL_DAY_NS < 0);
    if (days > TIMES_DAYS_MAX || days < -TIMES_DAYS_MAX) {
        return times_out_of_range(query);
    }
    const int64_t rest = kind == SQL_T_DATE ? -1 : (int64_t)(ns - days * SQL_DAY_NS);
    const meshsync_bytes text = sql_time_text(query, (int64_t)days, rest, room);
    *out = (struct sql_value){
        .type = SQLITE_TEXT,
        .bytes = kind == SQL_T_CLOCK ? meshsync_bytes_of(strchr(room, ' ') + 1) : text};
    return true;
}

static bool times_at(struct sql_call *call, int place, sql_units *ns)
{
    const struct sql_value value = sql_of_sqlite(call->values[place]);
    return sql_as_time(value, SQL_T_TIME, ns) ||
           sql_misfit(call->query, value, "a time", "write '2026-07-01 12:00:00'");
}

/* Takes a time, an amount, 1 or -1, and the kind of the result. A date moves by days, and any other
 * time by seconds. */
static bool times_shift(struct sql_call *call)
{
    const int kind = sqlite3_value_int(call->values[3]);
    const int64_t unit = kind == SQL_T_DATE ? SQL_DAY_NS : 1;
    const sql_units most = (sql_units)TIMES_DAYS_MAX * (SQL_DAY_NS / unit);
    sql_units ns = 0;
    sql_units amount = 0;
    int lost = 0;
    if (!times_at(call, 0, &ns)) {
        return false;
    }
    if (!sql_as_units(sql_of_sqlite(call->values[1]), unit == 1 ? SQL_NS_SCALE : 0, &amount,
                      &lost) ||
        amount > most || amount < -most) {
        return times_out_of_range(call->query);
    }
    return sql_of_time(call->query, ns + amount * unit * sqlite3_value_int(call->values[2]), kind,
                       call->room, &call->result);
}

/* Takes two times, and 1 for days or 0 for seconds. Gives the first minus the second. */
static bool times_between(struct sql_call *call)
{
    sql_units a = 0;
    sql_units b = 0;
    if (!times_at(call, 0, &a) || !times_at(call, 1, &b)) {
        return false;
    }
    call->result = sql_of_integer((int64_t)((a - b) / SQL_DAY_NS));
    return sqlite3_value_int(call->values[2]) != 0 ||
           sql_of_units(call->query, a - b, SQL_NS_SCALE, call->room, &call->result);
}

const struct sql_scalar sql_time_functions[] = {
    {":shift", 4, times_shift}, {":between", 3, times_between}, {NULL, 0, NULL}};
