/* SPDX-License-Identifier: Apache-2.0 */
/* meshnode-decode filters the output of a broker's driver, which is its child process. It replaces
 * each message with operations. See docs/internals/connectors.md. */
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include "drivers/common/broker.h"
#include "drivers/decode/decoder.h"
#include "drivers/decode/registry.h"

enum { OUTPUT_BYTES_MAX = 64 << 10 }; /* The default capacity of a pipe. */

enum {
    HOLD_MS = 500, /* Debezium sends both halves of a change of the key at once. */
    /* A broker may send nothing until it gets an acknowledgement, so futile waits must be rare. */
    HOLD_PAUSE_MS = 10 * HOLD_MS
};

static void configure(struct decoder *decoder, struct driver *driver)
{
    decoder->driver = driver;
    decoder->collection = driver_require(driver, "collection");
    decoder->key_field = driver_get(driver, "key_field", NULL);
    decoder->envelope =
        (enum envelope)driver_get_choice(driver, "envelope", "none|connect|debezium");
    decoder->key_format =
        (enum key_format)driver_get_choice(driver, "key_format", "auto|bytes|json");
    decoder->find_schema = registry_configure(driver) ? registry_schema : NULL;
    decoder->keep_all = driver_get_choice(driver, "keep", "latest|all") == 1;
    (void)driver_get_choice(driver, "value", "json");
    if (decoder->envelope == ENVELOPE_DEBEZIUM) {
        decoder->placeholder = driver_get(driver, "unavailable_value", NULL) != NULL
                                   ? driver_require(driver, "unavailable_value")
                                   : "__debezium_unavailable_value";
    }
    struct span name;
    for (const char *list = decoder->key_field; broker_next_name(&list, &name);) {
        if (name.len == 0) {
            driver_fail(DRIVER_FATAL, "key_field: expected names of fields, separated by commas");
        }
    }
    for (size_t i = 0; i < driver->settings_count; i++) {
        if (!driver->settings[i].used && broker_is_decoder_setting(driver->settings[i].key)) {
            driver_fail(DRIVER_FATAL,
                        "the setting '%s' is unknown, or needs registry_url or envelope = "
                        "debezium; correct or remove it",
                        driver->settings[i].key);
        }
    }
}

/* Like driver_read_line(), but releases a held commit if no message follows it soon. */
static bool read_line(struct decoder *decoder, struct span *line)
{
    static int64_t paused_until_ms;
    struct driver *driver = decoder->driver;
    while (decoder->held_ms != 0) {
        if (driver_next_line(driver, line)) {
            return true;
        }
        driver_flush(driver);
        const bool waits = decoder->held_ms >= paused_until_ms;
        const int64_t left_ms = waits ? decoder->held_ms + HOLD_MS - driver_now_ms() : 0;
        struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
        if (poll(&input, 1, left_ms > 0 ? (int)left_ms : 0) <= 0 || !driver_fill(driver)) {
            paused_until_ms = waits ? driver_now_ms() + HOLD_PAUSE_MS : paused_until_ms;
            debezium_release(decoder);
        }
    }
    return driver_read_line(driver, line);
}

int main(void)
{
    static struct driver driver;
    static struct decoder decoder;
    driver_start(&driver);
    configure(&decoder, &driver);
    const char *failure = driver.inspect && decoder.find_schema != NULL ? registry_probe() : NULL;
    if (failure != NULL) {
        driver_finding(&driver, DRIVER_PROBLEM, "registry_url",
                       "start the registry, or correct the registry_* settings", "%s", failure);
    }
    for (struct span line; read_line(&decoder, &line);) {
        decoder_take(&decoder, line);
        if (driver.out.len >= OUTPUT_BYTES_MAX) {
            driver_flush(&driver);
        }
    }
    int status = 0;
    if (wait(&status) > 0 && WIFSIGNALED(status)) {
        driver_fail(DRIVER_RETRY, "the broker's driver was ended by signal %d", WTERMSIG(status));
    }
    _exit(WEXITSTATUS(status));
}
