/* SPDX-License-Identifier: Apache-2.0 */
/* The webhook driver: posts a sink's events to a URL, one request at a time and in order. */
#include <poll.h>
#include <string.h>

#include "drivers/webhook/endpoint.h"

enum {
    WEBHOOK_BATCH_MAX = 10000,
    WEBHOOK_BATCH_BYTES_MAX = 1000000, /* Below the default body limit of common servers. */
    WEBHOOK_TRIES = 5,                 /* Refusals that make an event a dead letter. */
    WEBHOOK_PAUSE_MS = 250,  /* After the first refusal. It doubles, so a brief lock passes. */
    WEBHOOK_WAIT_S_MAX = 300 /* Two such waits fit in the node's stall_timeout. */
};

struct webhook {
    struct driver driver;
    struct endpoint endpoint;
    size_t batch;       /* 0 sends each event by itself instead of in an array. */
    struct text events; /* Each is followed by a comma. */
    size_t starts[WEBHOOK_BATCH_MAX + 1];
    size_t count;
    struct text body;
    int64_t pause_ms; /* Halves with each dead letter in a row, as for the repeats after a crash. */
};

static void webhook_wait(int64_t wait_ms)
{
    const int64_t until_ms = driver_now_ms() + wait_ms;
    struct pollfd input = {.fd = 0}; /* Reports only that the node has closed the pipe. */
    for (int64_t now_ms = driver_now_ms(); now_ms < until_ms; now_ms = driver_now_ms()) {
        if (poll(&input, 1, (int)(until_ms - now_ms)) > 0) {
            driver_fail(DRIVER_RETRY, "stopped while waiting to repeat a request");
        }
    }
}

/* The other statuses are about the receiver, the credentials or a proxy, not the event. */
static bool webhook_is_refusal(long status)
{
    return status / 100 == 4 && status != 401 && status != 403 && status != 404 && status != 407 &&
           status != 408 && status != 410 && status != 429;
}

/* Returns 0 if the body was accepted, or the status that rejected it. Anything else ends the
 * process, so that the node reports the failure and backs off. */
static long webhook_post(struct webhook *hook, const char *id, struct span body)
{
    for (bool repeated = false;; repeated = true) {
        const long status = endpoint_post(&hook->endpoint, id, body);
        if (status / 100 == 2 || webhook_is_refusal(status)) {
            return status / 100 == 2 ? 0 : status;
        }
        if (status == 410) {
            driver_fail(DRIVER_FATAL, "the webhook answered HTTP 410 (gone); correct the url, or "
                                      "restart the connector once the receiver is back");
        }
        int64_t seconds = endpoint_retry_after(&hook->endpoint);
        if (seconds > 0) {
            seconds = seconds < WEBHOOK_WAIT_S_MAX ? seconds : WEBHOOK_WAIT_S_MAX;
            driver_log("the webhook answered HTTP %ld with Retry-After; waiting %d s", status,
                       (int)seconds);
            webhook_wait(1000 * seconds);
        }
        if (seconds <= 0 || repeated) {
            driver_fail(DRIVER_RETRY, "the webhook answered HTTP %ld; %s", status,
                        status / 100 == 3 ? "redirects are not followed, so set the final url"
                        : status == 401 || status == 403 ? "check secret_file and headers_file"
                                                         : "check the url and the receiver");
        }
    }
}

/* Posts one event, and repeats it after a refusal that may pass. */
static long webhook_post_event(struct webhook *hook, const char *id, struct span body)
{
    for (int tries = 1;; tries++) {
        const long status = webhook_post(hook, id, body);
        if (status == 0 || status == 400 || status == 413 || status == 422) {
            return status;
        }
        if (tries == WEBHOOK_TRIES) {
            hook->pause_ms /= 2;
            return status;
        }
        const int64_t most_s = 2 * WEBHOOK_WAIT_S_MAX / WEBHOOK_TRIES;
        const int64_t asked_s = endpoint_retry_after(&hook->endpoint);
        webhook_wait(asked_s > 0 ? 1000 * (asked_s < most_s ? asked_s : most_s)
                                 : hook->pause_ms << (tries - 1));
    }
}

static void webhook_settle(struct webhook *hook, const char *id, long rejection)
{
    if (rejection == 0) {
        hook->pause_ms = WEBHOOK_PAUSE_MS;
        driver_ack(&hook->driver, id);
    } else {
        struct text reason = {.len = 0};
        struct text *answer = &hook->endpoint.answer;
        text_printf(&reason, "HTTP %ld%s%s", rejection, answer->len > 0 ? ": " : "",
                    text_str(answer));
        driver_reject(&hook->driver, id, text_str(&reason), span_of(NULL));
        text_fini(&reason);
    }
}

static struct span webhook_events(const struct webhook *hook, size_t from, size_t to)
{
    return (struct span){hook->events.data + hook->starts[from],
                         hook->starts[to] - hook->starts[from] - 1};
}

/* Returns false if several events were rejected together. Receivers drop a request whose id they
 * have seen, so the id depends on every event. */
static bool webhook_send_range(struct webhook *hook, size_t from, size_t to)
{
    char last[EVENT_ID_BYTES] = "";
    char id[EVENT_ID_BYTES] = "batch-";
    uint8_t hash[16];
    crypto_generichash_state state;
    (void)crypto_generichash_init(&state, NULL, 0, sizeof hash);
    for (size_t i = from; i < to; i++) {
        driver_event_id(webhook_events(hook, i, i + 1), last);
        (void)crypto_generichash_update(&state, (const uint8_t *)last, strlen(last) + 1);
    }
    (void)crypto_generichash_final(&state, hash, sizeof hash);
    (void)sodium_bin2hex(id + strlen(id), 2 * sizeof hash + 1, hash, sizeof hash);
    const struct span events = webhook_events(hook, from, to);
    hook->body.len = 0;
    text_add_str(&hook->body, "[");
    text_add(&hook->body, events.data, events.len);
    text_add_str(&hook->body, "]");
    const long rejection =
        (to - from > 1 ? webhook_post : webhook_post_event)(hook, id, text_span(&hook->body));
    if (rejection != 0 && to - from > 1) {
        return false;
    }
    webhook_settle(hook, last, rejection);
    return true;
}

/* Halves a rejected range until the events at fault stand alone. */
static void webhook_send_batch(struct webhook *hook)
{
    size_t ends[32] = {hook->count};
    size_t depth = hook->count > 0 ? 1 : 0;
    for (size_t from = 0; depth > 0;) {
        const size_t to = ends[depth - 1];
        if (webhook_send_range(hook, from, to)) {
            from = to;
            depth--;
        } else {
            ends[depth++] = from + (to - from) / 2;
        }
    }
    hook->count = 0;
    hook->events.len = 0;
}

static void webhook_take(struct webhook *hook, struct span event)
{
    if (hook->batch == 0) {
        char id[EVENT_ID_BYTES];
        driver_event_id(event, id);
        webhook_settle(hook, id, webhook_post_event(hook, id, event));
        return;
    }
    if (hook->events.len + event.len + 2 > WEBHOOK_BATCH_BYTES_MAX) {
        webhook_send_batch(hook);
    }
    text_add(&hook->events, event.data, event.len);
    text_add_str(&hook->events, ",");
    hook->starts[++hook->count] = hook->events.len;
    if (hook->count == hook->batch) {
        webhook_send_batch(hook);
    }
}

int main(void)
{
    static struct webhook hook;
    struct driver *driver = &hook.driver;
    struct span line;
    driver_start(driver);
    if (driver->is_source) {
        driver_fail(DRIVER_FATAL, "webhook can only be a sink; to receive data, use the HTTP API");
    }
    hook.batch = (size_t)driver_get_int(driver, "batch", 0, 1, WEBHOOK_BATCH_MAX);
    endpoint_open(&hook.endpoint, driver, hook.batch > 0);
    driver->can_inspect = true;
    driver_settings_done(driver);
    if (driver->inspect) {
        endpoint_inspect(&hook.endpoint);
        driver_inspected(driver);
    }
    hook.pause_ms = WEBHOOK_PAUSE_MS;
    driver_ready(driver);
    while (driver_read_line(driver, &line)) {
        if (driver_is_flush(line)) {
            webhook_send_batch(&hook);
        } else {
            webhook_take(&hook, line);
        }
    }
    curl_easy_cleanup(hook.endpoint.curl);
    return 0;
}
