/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the node's first line, and validates the settings in it. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/duration.h"
#include "drivers/common/driver.h"

enum { SECRET_BYTES_MAX = 64 << 10 }; /* Enough for a chain of certificates. */

static _Noreturn void settings_not_a_node(void)
{
    driver_fail(DRIVER_FATAL, "expected driver protocol 1 on standard input; name this driver in a "
                              "[source] or [sink] section, and 'meshnode run' starts it");
}

static const char *settings_copy(struct span value)
{
    struct text copy = {.len = 0};
    if (!scan_string(value, &copy)) {
        settings_not_a_node();
    }
    return text_str(&copy);
}

static struct span settings_copy_json(struct span value)
{
    struct text copy = {.len = 0};
    if (value.data == NULL || span_is(value, "null")) {
        return span_of(NULL);
    }
    text_add(&copy, value.data, value.len);
    return text_span(&copy);
}

void driver_start(struct driver *driver)
{
    struct span line;
    (void)signal(SIGPIPE, SIG_IGN);
    if (isatty(STDIN_FILENO) || !driver_read_line(driver, &line) ||
        !span_is(scan_member(line, "protocol"), "1")) {
        settings_not_a_node();
    }
    driver->is_source = span_is(scan_member(line, "role"), "\"source\"");
    driver->check = span_is(scan_member(line, "check"), "true");
    driver->name = settings_copy(scan_member(line, "name"));
    driver->inspect = driver->check && span_is(scan_member(line, "inspect"), "true");
    driver->space =
        driver->check && !driver->inspect ? "" : settings_copy(scan_member(line, "space"));
    driver->position = settings_copy_json(scan_member(line, "position"));
    driver->kept = settings_copy_json(scan_member(line, "kept"));
    driver->owned = settings_copy_json(scan_member(line, "owned"));
    driver->instance = settings_copy_json(scan_member(line, "instance"));
    driver->many_spaces = scan_member(line, "spaces").data != NULL;
    driver->resync = span_is(scan_member(line, "resync"), "true");
    driver->archive_times = span_is(scan_member(line, "archive_times"), "true");
    driver->tables = settings_copy_json(scan_member(line, "tables"));
    driver->collections = settings_copy_json(scan_member(line, "collections"));
    struct span value;
    struct text settings = {.len = 0};
    struct span name;
    for (struct span rest = scan_member(line, "settings"); scan_next(&rest, &name, &value);) {
        const struct driver_setting setting = {settings_copy(name), settings_copy(value), false};
        text_add(&settings, &setting, sizeof setting);
        driver->settings_count++;
    }
    driver->settings = (void *)settings.data;
}

const char *driver_get(struct driver *driver, const char *key, const char *fallback)
{
    for (size_t i = 0; i < driver->settings_count; i++) {
        if (strcmp(driver->settings[i].key, key) == 0) {
            driver->settings[i].used = true;
            return driver->settings[i].value;
        }
    }
    return fallback;
}

const char *driver_require(struct driver *driver, const char *key)
{
    const char *value = driver_get(driver, key, "");
    if (value[0] == '\0') {
        driver_fail(DRIVER_FATAL, "the setting '%s' is required", key);
    }
    return value;
}

int driver_get_choice(struct driver *driver, const char *key, const char *choices)
{
    const char *value = driver_get(driver, key, NULL);
    int index = 0;
    for (const char *at = choices; value != NULL; index++) {
        const size_t len = strcspn(at, "|");
        if (span_is((struct span){at, len}, value)) {
            break;
        }
        if (at[len] == '\0') {
            driver_fail(DRIVER_FATAL, "%s: expected %s, not '%s'", key, choices, value);
        }
        at += len + 1;
    }
    return index;
}

bool driver_get_bool(struct driver *driver, const char *key, bool fallback)
{
    return driver_get(driver, key, NULL) == NULL
               ? fallback
               : driver_get_choice(driver, key, "true|false|yes|no|on|off|1|0") % 2 == 0;
}

int64_t driver_get_int(struct driver *driver, const char *key, int64_t fallback, int64_t min,
                       int64_t max)
{
    const char *value = driver_get(driver, key, NULL);
    int64_t number = fallback;
    if (value != NULL && (!scan_int(span_of(value), &number) || number < min || number > max)) {
        driver_fail(DRIVER_FATAL,
                    "%s: expected a whole number from %" PRId64 " to %" PRId64 ", not '%s'", key,
                    min, max, value);
    }
    return number;
}

int64_t driver_get_ms(struct driver *driver, const char *key, int64_t fallback_ms)
{
    const char *value = driver_get(driver, key, NULL);
    struct msy_duration duration;
    meshsync_error error;
    if (value == NULL) {
        return fallback_ms;
    }
    if (msy_duration_parse(value, 0, &duration, &error) != MESHSYNC_OK) {
        driver_fail(DRIVER_FATAL, "%s: %s", key, error.message);
    }
    /* Round up the last microsecond, or a schedule of 0.3333333333h would drift off the hour. */
    return (int64_t)(duration.ms + (duration.dropped_ns + 1000) / 1000000);
}

const char *driver_get_path(struct driver *driver, const char *key)
{
    const char *path = driver_get(driver, key, NULL);
    if (path != NULL && access(path, R_OK) != 0) {
        driver_fail(DRIVER_FATAL, "%s: cannot read %s: %s", key, path, strerror(errno));
    }
    return path;
}

char *driver_get_secret(struct driver *driver, const char *key)
{
    const char *path = driver_get(driver, key, NULL);
    if (path == NULL) {
        return NULL;
    }
    struct text buffer = {.len = 0};
    char *secret = text_reserve(&buffer, SECRET_BYTES_MAX + 1);
    FILE *file = fopen(path, "re");
    size_t len = file != NULL ? fread(secret, 1, SECRET_BYTES_MAX + 1, file) : 0;
    if (file == NULL || ferror(file)) {
        driver_fail(DRIVER_FATAL, "%s: cannot read %s: %s", key, path, strerror(errno));
    }
    (void)fclose(file);
    if (len > SECRET_BYTES_MAX || memchr(secret, '\0', len) != NULL) {
        driver_fail(DRIVER_FATAL, "%s: %s must be UTF-8 text of at most 64 KiB", key, path);
    }
    if (len >= 3 && memcmp(secret, "\xef\xbb\xbf", 3) == 0) { /* An editor's byte order mark. */
        len -= 3;
        memmove(secret, secret + 3, len);
    }
    while (len > 0 && (secret[len - 1] == '\n' || secret[len - 1] == '\r')) {
        len--;
    }
    if (len == 0) {
        driver_fail(DRIVER_FATAL, "%s: %s is empty", key, path);
    }
    secret[len] = '\0';
    return secret;
}

void driver_settings_done(struct driver *driver)
{
    for (size_t i = 0; i < driver->settings_count; i++) {
        if (!driver->settings[i].used) {
            driver_fail(DRIVER_FATAL, "unknown setting '%s' for this %s; correct or remove it",
                        driver->settings[i].key, driver->is_source ? "source" : "sink");
        }
    }
    if (driver->check && !(driver->inspect && driver->can_inspect)) {
        _exit(0);
    }
}

const char *driver_get_certificate(struct driver *driver, const char **key)
{
    const char *cert = driver_get_path(driver, "cert_file");
    *key = driver_get_path(driver, "key_file");
    if ((cert == NULL) != (*key == NULL)) {
        driver_fail(DRIVER_FATAL, "cert_file and key_file must be set together");
    }
    return cert;
}
