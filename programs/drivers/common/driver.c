/* SPDX-License-Identifier: Apache-2.0 */
/* Exchanges protocol lines with the node. */
#include "drivers/common/driver.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
    IO_BYTES = 64 << 10,       /* The default capacity of a pipe. */
    LINE_BYTES_MAX = 32 << 20, /* The protocol's limit. */
    RAW_BYTES_MAX = 4 << 20,   /* More than a dead letter holds, so the node knows of the cut. */
    LOG_BYTES_MAX = 2048,      /* Below PIPE_BUF, so that the lines of threads do not mix. */
};

/* Joins the lines of a client library's message, because the node shows only the last line. */
__attribute__((format(printf, 1, 0))) static void driver_print(const char *format,
                                                               va_list arguments)
{
    char line[LOG_BYTES_MAX] = "";
    size_t len = 0;
    (void)vsnprintf(line, sizeof line, format, arguments);
    for (const char *at = line; *at != '\0'; at++) {
        if ((unsigned char)*at > ' ') {
            line[len++] = *at;
        } else if ((unsigned char)at[1] > ' ') {
            line[len++] = ' ';
        }
    }
    line[len++] = '\n';
    (void)fwrite(line, 1, len, stderr);
}

void driver_log(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    driver_print(format, arguments);
    va_end(arguments);
}

void driver_fail(int code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    flockfile(stderr); /* No other thread's line may follow this one. */
    driver_print(format, arguments);
    va_end(arguments);
    _exit(code);
}

int64_t driver_now_ms(void)
{
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

bool driver_next_line(struct driver *driver, struct span *line)
{
    struct text *in = &driver->in;
    const size_t left = in->len - driver->in_searched;
    char *end = left > 0 ? memchr(in->data + driver->in_searched, '\n', left) : NULL;
    if (end == NULL) {
        driver->in_searched = in->len;
        if (in->len - driver->in_start > LINE_BYTES_MAX) {
            driver_fail(DRIVER_FATAL, "a line of input exceeds 32 MiB");
        }
        return false;
    }
    *end = '\0';
    line->data = in->data + driver->in_start;
    line->len = (size_t)(end - line->data);
    driver->in_start += line->len + 1;
    driver->in_searched = driver->in_start;
    return true;
}

bool driver_fill(struct driver *driver)
{
    struct text *in = &driver->in;
    if (driver->in_start > 0) {
        in->len -= driver->in_start;
        memmove(in->data, in->data + driver->in_start, in->len);
        driver->in_searched -= driver->in_start;
        driver->in_start = 0;
    }
    const ssize_t got = read(STDIN_FILENO, text_reserve(in, IO_BYTES), IO_BYTES);
    if (got < 0 && errno != EINTR && errno != EAGAIN) {
        driver_fail(DRIVER_RETRY, "cannot read from the node: %s", strerror(errno));
    }
    in->len += got > 0 ? (size_t)got : 0;
    return got != 0;
}

bool driver_read_line(struct driver *driver, struct span *line)
{
    while (!driver_next_line(driver, line)) {
        driver_flush(driver);
        if (!driver_fill(driver)) {
            return false;
        }
    }
    return true;
}

bool driver_is_flush(struct span line)
{
    struct span name;
    struct span value;
    return scan_next(&line, &name, &value) && span_is(name, "\"flush\"");
}

void driver_event_id(struct span line, char id[EVENT_ID_BYTES])
{
    const struct span value = scan_member(line, "id");
    if (value.len < 3 || value.len - 2 >= EVENT_ID_BYTES || value.data[0] != '"') {
        driver_fail(DRIVER_FATAL, "the node sent a line that is not an event");
    }
    memcpy(id, value.data + 1, value.len - 2);
    id[value.len - 2] = '\0';
}

/* A negative deadline means none. */
static void driver_write(struct text *out, int64_t deadline_ms)
{
    size_t done = 0;
    while (done < out->len) {
        const ssize_t put = write(STDOUT_FILENO, out->data + done, out->len - done);
        if (put >= 0) {
            done += (size_t)put;
        } else if (errno == EPIPE) {
            _exit(0);
        } else if (errno == EAGAIN) {
            struct pollfd output = {.fd = STDOUT_FILENO, .events = POLLOUT};
            const int64_t left_ms = deadline_ms < 0 ? -1 : deadline_ms - driver_now_ms();
            if (deadline_ms >= 0 && left_ms <= 0) {
                memmove(out->data, out->data + done, out->len - done);
                break;
            }
            (void)poll(&output, 1, (int)left_ms);
        } else if (errno != EINTR) {
            driver_fail(DRIVER_RETRY, "cannot write to the node: %s", strerror(errno));
        }
    }
    out->len -= done;
}

void driver_flush(struct driver *driver)
{
    driver_write(&driver->out, -1);
}

bool driver_flush_within(struct driver *driver, int timeout_ms)
{
    static bool nonblocking;
    if (!nonblocking) {
        nonblocking =
            fcntl(STDOUT_FILENO, F_SETFL, fcntl(STDOUT_FILENO, F_GETFL) | O_NONBLOCK) == 0;
    }
    driver_write(&driver->out, driver_now_ms() + timeout_ms);
    return driver->out.len == 0;
}

void driver_end_line(struct driver *driver)
{
    text_add(&driver->out, "\n", 1);
    if (driver->out.len >= IO_BYTES) {
        driver_flush(driver);
    }
}

static void driver_end_object(struct driver *driver)
{
    text_add(&driver->out, "}", 1);
    driver_end_line(driver);
}

void driver_ready(struct driver *driver)
{
    text_add_str(&driver->out, "{\"ready\":true}\n");
    driver_flush(driver);
}

void driver_ack(struct driver *driver, const char *id)
{
    text_add_str(&driver->out, "{\"ack\":");
    text_add_quoted(&driver->out, span_of(id));
    driver_end_object(driver);
}

void driver_reject(struct driver *driver, const char *id, const char *reason, struct span raw)
{
    text_add_str(&driver->out, "{\"reject\":");
    text_add_quoted(&driver->out, span_of(id));
    text_add_str(&driver->out, ",\"reason\":");
    text_add_quoted(&driver->out, span_of(reason));
    if (raw.data != NULL) {
        raw.len = raw.len < RAW_BYTES_MAX ? raw.len : RAW_BYTES_MAX;
        text_add_str(&driver->out, ",\"raw\":");
        text_add_bytes(&driver->out, raw);
    }
    text_add_str(&driver->out, "}\n");
}

void driver_commit(struct driver *driver, const char *position_json)
{
    text_add_str(&driver->out, "{\"commit\":");
    text_add_str(&driver->out, position_json);
    driver_end_object(driver);
}

void driver_lag(struct driver *driver, int64_t lag)
{
    text_add_str(&driver->out, "{\"lag\":");
    text_add_int(&driver->out, lag > 0 ? lag : 0);
    driver_end_object(driver);
}

/* Ends and flushes the line of a warning or a finding. */
__attribute__((format(printf, 3, 0))) static void
driver_explain(struct driver *driver, const char *remedy, const char *format, va_list arguments)
{
    char text[LOG_BYTES_MAX] = "";
    (void)vsnprintf(text, sizeof text, format, arguments);
    text_add_str(&driver->out, ",\"text\":");
    text_add_quoted(&driver->out, span_of(text));
    if (remedy != NULL) {
        text_add_str(&driver->out, ",\"remedy\":");
        text_add_quoted(&driver->out, span_of(remedy));
    }
    driver_end_object(driver);
    driver_flush(driver);
}

void driver_warn(struct driver *driver, const char *id, const char *remedy, const char *format, ...)
{
    va_list arguments;
    text_add_str(&driver->out, "{\"warning\":");
    text_add_quoted(&driver->out, span_of(id));
    va_start(arguments, format);
    driver_explain(driver, remedy, format, arguments);
    va_end(arguments);
}

void driver_withdraw(struct driver *driver, const char *id)
{
    text_add_str(&driver->out, "{\"warning\":");
    text_add_quoted(&driver->out, span_of(id));
    driver_end_object(driver);
    driver_flush(driver);
}

void driver_finding(struct driver *driver, enum driver_finding kind, const char *subject,
                    const char *remedy, const char *format, ...)
{
    static const char *const kinds[] = {"copy",    "exclude", "overwrite", "note",
                                        "warning", "problem", "unknown"};
    va_list arguments;
    text_printf(&driver->out, "{\"finding\":\"%s\",\"subject\":", kinds[kind]);
    text_add_quoted(&driver->out, span_of(subject));
    va_start(arguments, format);
    driver_explain(driver, remedy, format, arguments);
    va_end(arguments);
}

void driver_inspected(struct driver *driver)
{
    text_add_str(&driver->out, "{\"inspected\":true}\n");
    driver_flush(driver);
    _exit(0);
}
