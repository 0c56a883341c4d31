/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The driver's side of docs/reference/drivers.md: the first line, settings, and buffered lines on
 * standard input and output. Failures end the process. Input and output may each be used by one
 * thread at a time.
 *
 *     static struct driver driver;
 *     driver_start(&driver);
 *     const char *topic = driver_require(&driver, "topic");
 *     driver_settings_done(&driver);
 *     ... connect, driver_ready(), and loop ...
 */
#ifndef DRIVERS_DRIVER_H
#define DRIVERS_DRIVER_H

#include "drivers/common/text.h"

/* Exit codes: the node starts the driver again, or waits for an operator. */
enum { DRIVER_RETRY = 1, DRIVER_FATAL = 2 };

struct driver_setting {
    const char *key, *value;
    bool used;
};

/* Give it static storage: its memory lasts until the process exits. */
struct driver {
    bool is_source, check;
    bool many_spaces;   /* A sink with `spaces`, whose keys are stored as SPACE/KEY. */
    bool resync;        /* With many_spaces: every space is about to be reset. */
    bool archive_times; /* The node accepts a time as the member "archive". */
    bool inspect;       /* 'meshnode connector check' asks for findings. `check` is set too. */
    bool can_inspect; /* Set this before driver_settings_done() if the driver handles `inspect`. */
    struct span collections; /* With `inspect`: a JSON array of the names that a sink would send. */
    const char *name, *space;
    struct span position; /* Zero-terminated JSON, or absent for null. Not to be trusted. */
    struct span kept;     /* Likewise, a source's last "keep". */
    struct span tables;   /* Likewise, the column types of the space's tables. */
    struct span owned;    /* Likewise, the collections that the source has claimed or was given. */
    struct span instance; /* Likewise, the node's id, if each node runs this source by itself. */
    struct driver_setting *settings;
    size_t settings_count;
    struct text out; /* Output that is not yet written. Append a line, then driver_end_line(). */
    struct text in;
    size_t in_start, in_searched;
};

/* Both print one line on standard error. driver_fail() discards buffered output, and skips exit
 * handlers, so any thread may call it. */
void driver_fail(int code, const char *format, ...) __attribute__((noreturn, format(printf, 2, 3)));
void driver_log(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns monotonic time. */
int64_t driver_now_ms(void);

/* Reads the first line, and ignores SIGPIPE. */
void driver_start(struct driver *driver);

/* These mark a setting as used, and fail with DRIVER_FATAL if it is invalid. */
const char *driver_get(struct driver *driver, const char *key, const char *fallback);
const char *driver_require(struct driver *driver, const char *key);
bool driver_get_bool(struct driver *driver, const char *key, bool fallback);
int64_t driver_get_int(struct driver *driver, const char *key, int64_t fallback, int64_t min,
                       int64_t max);
/* Reads a duration with units, such as 30s or 1h30min, or 0. */
int64_t driver_get_ms(struct driver *driver, const char *key, int64_t fallback_ms);
/* Returns the index of the value in `choices`, such as "bytes|text|json"; 0 if it is not set. */
int driver_get_choice(struct driver *driver, const char *key, const char *choices);
/* Returns the path of a readable file, or NULL if the key is not set. */
const char *driver_get_path(struct driver *driver, const char *key);
/* Returns the path of cert_file, and sets *key to that of key_file. Both or neither are NULL. */
const char *driver_get_certificate(struct driver *driver, const char **key);
/* Returns the file's text without final line breaks, or NULL if the key is not set. The caller may
 * free it. */
char *driver_get_secret(struct driver *driver, const char *key);
/* Fails if any setting is unused. Exits with 0 if the node asked only for a check, unless `inspect`
 * and `can_inspect` are set. */
void driver_settings_done(struct driver *driver);

/* Returns the next line, which is zero-terminated and valid until more input is read. Flushes the
 * output before it blocks. Returns false at the end of the input. */
bool driver_read_line(struct driver *driver, struct span *line);
/* For poll() loops. driver_next_line() returns a buffered line, if any; drain it before each
 * poll(), including the first. driver_fill() reads descriptor 0 once, and returns false at its
 * end. */
bool driver_next_line(struct driver *driver, struct span *line);
bool driver_fill(struct driver *driver);
bool driver_is_flush(struct span line);

/* Ends the line in `out`, and flushes if 64 KiB are buffered. */
void driver_end_line(struct driver *driver);
/* Writes `out`, and blocks under back-pressure. Exits with 0 if the node has closed the pipe. */
void driver_flush(struct driver *driver);
/* Like driver_flush(), but returns false with the rest in `out` when the time is up. To be sure
 * never to block, end lines by appending '\n'. */
bool driver_flush_within(struct driver *driver, int timeout_ms);

/* Protocol lines. Only driver_ready() always flushes. Ids are plain text, without quotes. */
void driver_ready(struct driver *driver);
void driver_ack(struct driver *driver, const char *id);
/* Never flushes. `raw` may be absent. Only its first 4 MiB are sent. */
void driver_reject(struct driver *driver, const char *id, const char *reason, struct span raw);
void driver_commit(struct driver *driver, const char *position_json);
void driver_lag(struct driver *driver, int64_t lag);

/* Raises a warning that the node stores and 'doctor' shows, until the driver withdraws it or an
 * operator discards it. It replaces the one with the same id. Both functions flush. */
void driver_warn(struct driver *driver, const char *id, const char *remedy, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
void driver_withdraw(struct driver *driver, const char *id);

/* With `inspect`, a driver connects, changes nothing, and reports findings. DRIVER_PROBLEM and
 * DRIVER_UNKNOWN fail the check, as does driver_fail(). */
enum driver_finding {
    DRIVER_COPY,      /* The subject is a collection that would be written or sent. */
    DRIVER_EXCLUDE,   /* The subject would be left out. */
    DRIVER_OVERWRITE, /* The subject holds data in the other system that would be replaced. */
    DRIVER_NOTE,
    DRIVER_WARNING, /* The connector would work, but the subject needs attention. */
    DRIVER_PROBLEM, /* The connector would not work, or would do harm. */
    DRIVER_UNKNOWN  /* The driver cannot tell whether it would. */
};
/* `remedy` may be NULL for the first four kinds. */
void driver_finding(struct driver *driver, enum driver_finding kind, const char *subject,
                    const char *remedy, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
/* Says that the findings are complete, and exits. */
void driver_inspected(struct driver *driver) __attribute__((noreturn));

enum { EVENT_ID_BYTES = 96 };
/* Copies the id of a sink's event. Fails with DRIVER_FATAL if the line is not an event. */
void driver_event_id(struct span line, char id[EVENT_ID_BYTES]);

#endif
