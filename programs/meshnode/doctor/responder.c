/* SPDX-License-Identifier: Apache-2.0 */
/* Answers surveys on a thread of its own. The thread looks up one key per space when the log has
 * grown, because a feed would parse every change a second time. */
#include "doctor/responder.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "doctor/checks.h"
#include "doctor/records.h"

enum {
    RESPONDER_CHECK_MS = 500,
    RESPONDER_HUB_SPACES = 256, /* A check visits every space, so a node with more */
    RESPONDER_HUB_MS = 2000,    /* pauses this long. */
    RESPONDER_REST_MS = 10000   /* Least time between two answers in a space. */
};

/* The last attempt to answer in one space. */
struct attempt {
    const meshsync_space *space;
    uint64_t request;
    uint64_t next_ms; /* When the node may answer again. */
};

struct survey {
    struct subject subject;
    pthread_t thread;
    int stop_fd;
    struct attempt *attempts; /* By the index of the space; owned. */
    uint32_t attempts_count;
};

/* Returns false if the node is stopping. */
static bool responder_sleep(const struct survey *survey, int ms)
{
    struct pollfd stop = {.fd = survey->stop_fd, .events = POLLIN};
    return poll(&stop, 1, ms) <= 0;
}

static bool responder_wanted(void *user)
{
    return responder_sleep(user, 0);
}

static void responder_write(struct probe *probe, uint64_t request)
{
    probes_settle(probe, 1);
    check_space(probe);
    check_connectors(probe->report, probe->subject->node, probe->origin, NULL);
    json_t *answer = answer_new(probe);
    char *text = answer_encode(answer, &probe->origin, request);
    if (text == NULL) {
        report_fail(probe->report, MESHSYNC_E_NO_MEMORY, NULL);
    } else if (probe->report->error.status == MESHSYNC_OK) {
        (void)record_write_answer(probe->space, probe->self.id, text, &probe->report->error);
    }
    free(text);
    json_decref(answer);
}

/* Returns true if it tried to write an answer. A failure is not retried until the next request. */
static bool responder_answer(struct survey *survey, meshsync_space *space, uint64_t request)
{
    struct report report;
    struct probe probe;
    struct record stored; /* It may be from an earlier run. */
    report_init(&report);
    probe_init(&probe, &survey->subject, space, &report);
    (void)probe_ok(&probe, record_read_answer(space, probe.self.id, &stored, &probe.error));
    const bool answers = stored.request != request && probe.self.writes &&
                         probe.refusal.reason == MESHSYNC_REFUSAL_NONE;
    if (answers) {
        responder_write(&probe, request);
    }
    if (report.error.status != MESHSYNC_OK && responder_wanted(survey)) {
        daemon_log(MESHSYNC_LOG_WARN, "survey", "cannot answer the survey of space '%s': %s",
                   probe.origin.space, report.error.message);
    }
    json_decref(stored.answer);
    probe_fini(&probe);
    report_fini(&report);
    return answers;
}

/* Returns false if a request has to wait. */
static bool responder_visit(struct survey *survey, uint32_t index, meshsync_space *space)
{
    uint64_t request = 0;
    if (record_read_request(space, &request, NULL) != MESHSYNC_OK || request == 0) {
        return true;
    }
    if (index >= survey->attempts_count) {
        struct attempt *grown = realloc(survey->attempts, (index + 1) * sizeof *grown);
        if (grown == NULL) {
            return false;
        }
        memset(grown + survey->attempts_count, 0,
               (index + 1 - survey->attempts_count) * sizeof *grown);
        survey->attempts = grown;
        survey->attempts_count = index + 1;
    }
    struct attempt *last = &survey->attempts[index];
    if (last->space != space) {
        *last = (struct attempt){.space = space};
    }
    if (last->request != request && monotonic_ms() >= last->next_ms) {
        last->request = request;
        last->next_ms =
            responder_answer(survey, space, request) ? monotonic_ms() + RESPONDER_REST_MS : 0;
    }
    return last->request == request;
}

static void *responder_run(void *user)
{
    struct survey *survey = user;
    meshsync_node *node = survey->subject.node;
    uint64_t done_lsn = 0;
    bool is_hub = false;
    while (responder_sleep(survey, is_hub ? RESPONDER_HUB_MS : RESPONDER_CHECK_MS)) {
        meshsync_stats stats = {.size = sizeof stats};
        meshsync_space *space = NULL;
        if (meshsync_node_stats(node, &stats) != MESHSYNC_OK || stats.lsn == done_lsn) {
            continue;
        }
        done_lsn = stats.lsn;
        for (uint32_t i = 0;
             responder_wanted(survey) && meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
            done_lsn = responder_visit(survey, i, space) ? done_lsn : 0;
            is_hub = i >= RESPONDER_HUB_SPACES;
        }
    }
    return NULL;
}

static meshsync_status responder_start(struct daemon *daemon, const struct settings *settings,
                                       meshsync_error *error)
{
    struct survey *survey = calloc(1, sizeof *survey);
    if (survey == NULL) {
        return daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    subject_init(&survey->subject, daemon->node, daemon->dir, true);
    const char *exchange = cli_text(&settings->args, CLI_OPT_EXCHANGE);
    survey->subject.hides_addresses = exchange != NULL && strcmp(exchange, "all") != 0;
    survey->subject.wanted = responder_wanted;
    survey->subject.user = survey;
    survey->stop_fd = eventfd(0, EFD_CLOEXEC);
    const int failure =
        survey->stop_fd < 0 ? errno : pthread_create(&survey->thread, NULL, responder_run, survey);
    if (failure != 0) {
        if (survey->stop_fd >= 0) {
            (void)close(survey->stop_fd);
        }
        free(survey);
        return daemon_fail(error, MESHSYNC_E_RESOURCE,
                           "cannot start the thread that answers surveys: %s", strerror(failure));
    }
    daemon->survey = survey;
    return MESHSYNC_OK;
}

static void responder_stop(struct daemon *daemon)
{
    struct survey *survey = daemon->survey;
    (void)eventfd_write(survey->stop_fd, 1); /* Fails only if the counter overflows. */
    (void)pthread_join(survey->thread, NULL);
    (void)close(survey->stop_fd);
    free(survey->attempts);
    free(survey);
    daemon->survey = NULL;
}

const struct daemon_service survey_service = {.start = responder_start, .stop = responder_stop};
