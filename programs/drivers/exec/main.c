/* SPDX-License-Identifier: Apache-2.0 */
/* The exec sink, which runs a program for each batch of events (docs/guides/connectors.md). */
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "drivers/exec/exec.h"

enum {
    EXEC_TIMEOUT_MS = 5 * 60 * 1000,
    EXEC_TRIES = 3,            /* Timeouts in a row that make an event a dead letter. */
    EXEC_DEBOUNCES_MAX = 10,   /* Changes that never pause still start runs. */
    EXEC_MERGE_BYTES = 1 << 20 /* Batches that are already waiting share one run up to this size. */
};

struct exec {
    struct driver driver;
    struct exec_program program;
    struct text command;
    int64_t debounce_ms;
    size_t batch;       /* Events per run. */
    struct text events; /* Lines that are not yet settled. */
    size_t flushed;     /* The bytes of `events` that form whole batches. */
    uint64_t tries;     /* Doubles with each such letter, so that an outage causes only a few. */
};

static void exec_configure(struct exec *exec)
{
    struct driver *driver = &exec->driver;
    if (driver->is_source) {
        driver_fail(DRIVER_FATAL, "exec is only a sink; for a source, set driver to the path of a "
                                  "program that speaks the driver protocol");
    }
    const char *command = driver_require(driver, "command");
    text_add(&exec->command, command, strlen(command) + 1);
    const char *problem = exec_split(exec->command.data, exec->program.argv);
    if (problem != NULL) {
        driver_fail(DRIVER_FATAL, "command %s", problem);
    }
    /* Later, the program may be missing only while it is being replaced. */
    problem = driver->check ? exec_check(exec->program.argv[0]) : NULL;
    if (problem != NULL) {
        driver_fail(DRIVER_FATAL, "command: '%s' %s", exec->program.argv[0], problem);
    }
    exec->debounce_ms = driver_get_ms(driver, "debounce", 0);
    if (exec->debounce_ms > 0 && driver_get(driver, "batch", NULL) != NULL) {
        driver_fail(DRIVER_FATAL, "with debounce, a run gets only the last event; remove batch");
    }
    exec->batch = (size_t)driver_get_int(driver, "batch", INT32_MAX, 1, INT32_MAX);
    exec->program.timeout_ms = driver_get_ms(driver, "timeout", EXEC_TIMEOUT_MS);
    if (exec->program.timeout_ms == 0) {
        driver_fail(DRIVER_FATAL, "timeout cannot be 0; give a duration such as 1h");
    }
    driver->can_inspect = true;
    driver_settings_done(driver);
    if (driver->inspect) {
        driver_finding(driver, DRIVER_NOTE, exec->program.argv[0], NULL,
                       "is executable, and was not run");
        driver_inspected(driver);
    }
}

/* Repeats a single event while it times out. An exit of the driver would lose the count. */
static enum exec_outcome exec_run_single(struct exec *exec, struct span event,
                                         char reason[EXEC_REASON_BYTES])
{
    for (uint64_t i = 0; i < exec->tries; i++) {
        const enum exec_outcome outcome = exec_run(&exec->driver, &exec->program, event, reason);
        if (outcome != EXEC_TIMED_OUT) {
            return outcome;
        }
        (void)fprintf(stderr, "%s\n", reason);
        driver_ready(&exec->driver);
    }
    exec->tries *= 2;
    return EXEC_REJECTED;
}

/* Runs the program on `limit` events at a time. A run that fails is repeated in halves, until the
 * event that causes the failure is alone. */
static void exec_deliver(struct exec *exec, struct span rest, size_t limit)
{
    while (rest.len > 0) {
        struct span input = {rest.data, 0};
        struct span last = input;
        size_t count = 0;
        for (; count < limit && input.len < rest.len; count++) {
            last.data = input.data + input.len;
            last.len = strcspn(last.data, "\n");
            input.len += last.len + 1;
        }
        char id[EVENT_ID_BYTES];
        char reason[EXEC_REASON_BYTES];
        driver_event_id(last, id);
        const enum exec_outcome outcome =
            count == 1 ? exec_run_single(exec, input, reason)
                       : exec_run(&exec->driver, &exec->program, input, reason);
        if (outcome == EXEC_DONE) {
            exec->tries = EXEC_TRIES;
            driver_ack(&exec->driver, id);
        } else if (outcome != EXEC_LATER && count > 1) {
            exec_deliver(exec, input, (count + 1) / 2);
        } else if (outcome == EXEC_REJECTED) {
            driver_reject(&exec->driver, id, reason, span_of(NULL));
        } else {
            driver_fail(DRIVER_RETRY, "%s", reason);
        }
        driver_flush(&exec->driver);
        rest = (struct span){rest.data + input.len, rest.len - input.len};
    }
}

/* Keeps the newest event, and acknowledges those before it. Returns true if any has arrived. */
static bool exec_keep_last(struct exec *exec)
{
    char replaced[EVENT_ID_BYTES] = "";
    bool arrived = false;
    for (struct span line; driver_next_line(&exec->driver, &line);) {
        if (driver_is_flush(line)) {
            continue;
        }
        if (exec->events.len > 0) {
            driver_event_id(text_span(&exec->events), replaced);
        }
        exec->events.len = 0;
        text_add(&exec->events, line.data, line.len);
        text_add_str(&exec->events, "\n");
        arrived = true;
    }
    if (replaced[0] != '\0') {
        driver_ack(&exec->driver, replaced);
        driver_flush(&exec->driver);
    }
    return arrived;
}

/* Runs the program once after a series of events. The last stays unacknowledged until then, so a
 * crash cannot lose the run. */
static void exec_debounce(struct exec *exec)
{
    struct text *last = &exec->events;
    int64_t due_ms = 0;
    int64_t latest_ms = 0;
    for (bool open = true; open;) {
        struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
        const int64_t now_ms = driver_now_ms();
        latest_ms = last->len > 0 ? latest_ms : now_ms + EXEC_DEBOUNCES_MAX * exec->debounce_ms;
        due_ms = exec_keep_last(exec) ? now_ms + exec->debounce_ms : due_ms;
        const int64_t left_ms = (due_ms < latest_ms ? due_ms : latest_ms) - now_ms;
        if (last->len > 0 && left_ms <= 0) {
            exec_deliver(exec, (struct span){text_str(last), last->len}, 1);
            last->len = 0;
        } else if (last->len == 0 ||
                   poll(&input, 1, left_ms < EXEC_HEARTBEAT_MS ? (int)left_ms : EXEC_HEARTBEAT_MS) >
                       0) {
            open = driver_fill(&exec->driver);
        } else {
            driver_ready(&exec->driver);
        }
    }
}

int main(void)
{
    static struct exec exec;
    struct text *events = &exec.events;
    driver_start(&exec.driver);
    exec.tries = EXEC_TRIES;
    exec_configure(&exec);
    driver_ready(&exec.driver);
    if (exec.debounce_ms > 0) {
        exec_debounce(&exec);
        return 0;
    }
    do {
        struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
        struct span line;
        while (driver_next_line(&exec.driver, &line)) {
            if (driver_is_flush(line)) {
                exec.flushed = events->len;
            } else {
                text_add(events, line.data, line.len);
                text_add_str(events, "\n");
            }
        }
        if (exec.flushed >= EXEC_MERGE_BYTES || (exec.flushed > 0 && poll(&input, 1, 0) <= 0)) {
            exec_deliver(&exec, (struct span){text_str(events), exec.flushed}, exec.batch);
            events->len -= exec.flushed;
            memmove(events->data, events->data + exec.flushed, events->len);
            exec.flushed = 0;
        }
    } while (driver_fill(&exec.driver));
    return 0;
}
