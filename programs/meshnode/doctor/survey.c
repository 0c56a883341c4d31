/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a survey's request, waits for the answers, and combines them with this node's view. */
#include "doctor/survey.h"

#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "audit/audit.h"
#include "commit.h"
#include "doctor/records.h"
#include "http/server.h"

enum {
    SURVEY_WAIT_MS = 15000,      /* A node rests for up to 10 s, and then observes for up to 3 s. */
    SURVEY_FIRST_WAIT_MS = 6000, /* A node does not rest before its first answer. */
    SURVEY_REQUEST_GAP_MS = 1000 /* Bounds what a token with the read role can add to the log. */
};

static pthread_mutex_t survey_request_lock = PTHREAD_MUTEX_INITIALIZER;

int survey_patience(struct cli_context *ctx, struct patience *patience)
{
    *patience = (struct patience){.begin_ms = monotonic_ms()};
    const int code = read_timeout(ctx, SURVEY_WAIT_MS, &patience->known_ms);
    patience->unknown_ms =
        cli_given(&ctx->args, CLI_OPT_TIMEOUT) ? patience->known_ms : SURVEY_FIRST_WAIT_MS;
    return code;
}

/* Returns why a request would reach nobody, or NULL. */
static const char *survey_obstacle(const struct probe *probe)
{
    if (!probe->subject->running) {
        return "the node is not running";
    }
    if (probe->refusal.reason != MESHSYNC_REFUSAL_NONE) {
        return probe->refusal.message;
    }
    if (!probe->self.writes) {
        return "this device may only read; run the survey on a device that may write";
    }
    if (!audit_wants(AUDIT_WRITE) && http_may_only_read(probe->subject->command)) {
        return "a request adds to the history, and the access log is off; use a token that may "
               "write";
    }
    if (probe->connected_count == 0) {
        return "no member of the space is connected to this node";
    }
    return probe->stats.paused != 0 || probe->stats.metered != 0
               ? "this node is paused or metered, so it would not send the request"
               : NULL;
}

/* Commands that wait for the end of the same gap share one request. */
static meshsync_status survey_request(meshsync_space *space, uint64_t *request,
                                      meshsync_token *version, meshsync_error *error)
{
    uint64_t before = 0;
    meshsync_status status = record_read_request(space, &before, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t age_ms = probe_age_ms(before >> 16);
    (void)poll(NULL, 0, age_ms < SURVEY_REQUEST_GAP_MS ? (int)(SURVEY_REQUEST_GAP_MS - age_ms) : 0);
    (void)pthread_mutex_lock(&survey_request_lock);
    status = record_read_request(space, request, error);
    if (status == MESHSYNC_OK && *request <= before) {
        status = record_write_request(space, version, error);
        status = status == MESHSYNC_OK ? record_read_request(space, request, error) : status;
    }
    (void)pthread_mutex_unlock(&survey_request_lock);
    return status;
}

void survey_ask(struct probe *probe, struct inquiry *inquiry)
{
    const char *obstacle = survey_obstacle(probe);
    if (obstacle == NULL &&
        survey_request(probe->space, &inquiry->request, &probe->subject->command->version,
                       &probe->error) != MESHSYNC_OK) {
        obstacle = probe->error.message;
        inquiry->request = 0;
    }
    (void)snprintf(inquiry->not_asked, sizeof inquiry->not_asked, "%s",
                   obstacle != NULL ? obstacle : "");
}

/* Returns why no answer is to be expected from a device, or NULL. */
static const char *survey_silence(const struct device *device)
{
    if (device->departed) {
        return "it has left the space";
    }
    if (!device->connected && device->state != MESHSYNC_MEMBER_ALIVE) {
        return device->state == MESHSYNC_MEMBER_LEFT ? "it was stopped" : "it cannot be reached";
    }
    if (!device->writes) {
        return "it may only read, so it cannot answer";
    }
    return device->link.metered != 0 ? "the link to it is metered" : NULL;
}

void survey_wait(struct probe *probe, const struct inquiry *inquiry,
                 const struct patience *patience)
{
    const struct subject *subject = probe->subject;
    for (size_t i = 0; inquiry->request != 0 && i < probe->devices_count;) {
        const struct device *device = &probe->devices[i];
        struct record record;
        const bool read =
            probe_ok(probe, record_read_answer(probe->space, device->id, &record, &probe->error));
        json_decref(record.answer);
        const uint64_t limit_ms = record.present ? patience->known_ms : patience->unknown_ms;
        if (!read || record.request >= inquiry->request || survey_silence(device) != NULL ||
            monotonic_ms() - patience->begin_ms >= limit_ms) {
            i++;
        } else if (subject->wanted(subject->user)) {
            (void)poll(NULL, 0, PROBE_STEP_MS);
        } else {
            report_fail(probe->report, MESHSYNC_E_CANCELLED, NULL);
            return;
        }
    }
}

/* Different digests alone prove nothing, because the nodes computed them at different times.
 * `fresh` is the device's answer to the latest request, or NULL. */
static json_t *survey_agrees(const struct device *device, const json_t *fresh, const json_t *own)
{
    const meshsync_space_peer *link = &device->link;
    const json_t *findings = json_object_get(fresh, "findings");
    if (link->agreement != MESHSYNC_AGREEMENT_UNKNOWN) {
        return json_boolean(link->agreement == MESHSYNC_AGREEMENT_EQUAL);
    }
    if (link->lag_changes > 0 && link->lag_since_ms != 0 &&
        probe_age_ms(link->lag_since_ms) > PROBE_SETTLE_MS) {
        return json_false();
    }
    if (device->absent_lag > 0 && device->absent_lag != UINT64_MAX) {
        return json_false();
    }
    if (device->state != MESHSYNC_MEMBER_ALIVE || device->leads) {
        return json_null();
    }
    if (strcmp(json_text_at(fresh, "digest"), json_text_at(own, "digest")) == 0) {
        return json_true();
    }
    for (size_t i = 0; i < json_array_size(findings); i++) {
        if (finding_kind_of(json_array_get(findings, i)) == FINDING_DIGESTS_DIFFER) {
            return json_false();
        }
    }
    return json_null();
}

/* Overrides an answer with what a peer reports now. A space without files has no such reports. */
static bool survey_put_files(json_t *row, const meshsync_content_peer *files)
{
    const bool known = files->size == 0 || files->reported != 0;
    return json_put(row, "missing_files",
                    known ? json_of_u64(files->missing_count) : json_null()) &&
           json_put(row, "no_room", json_boolean(files->lacks_room != 0)) &&
           (files->folder_blocked == 0 || json_put(row, "folder_blocked", json_true()));
}

/* Takes the reference to `answer`. */
static json_t *survey_row(const struct device *device, const char *kind, const char *reason,
                          json_t *agrees, json_t *answer)
{
    static const char *const states[] = {"unknown", "alive", "suspect", "dead", "left"};
    const bool known = device->state > 0 && device->state <= MESHSYNC_MEMBER_LEFT;
    json_t *row = json_pack(
        "{s:o,s:o,s:s,s:s,s:o,s:o,s:[]}", "id", json_of_hex(device->id, sizeof device->id), "name",
        device->name[0] != '\0' ? json_of_text(device->name) : json_null(), "state",
        states[known ? device->state : 0], "answer", kind, "reason",
        reason != NULL ? json_of_text(reason) : json_null(), "agrees", agrees, "seen_by");
    if (json_object_update(row, answer) != 0 ||
        (device->connected && !survey_put_files(row, &device->files)) ||
        (device->absent_lag != UINT64_MAX &&
         !json_put(row, "lacks", json_of_u64(device->absent_lag))) ||
        (device->departed && !json_put(row, "departed", json_true())) ||
        (device->away && !json_put(row, "away", json_true()))) {
        json_decref(row);
        row = NULL;
    }
    json_decref(answer);
    return row;
}

static json_t *survey_other(struct probe *probe, const struct device *device, uint64_t request,
                            const json_t *own)
{
    struct record record;
    char label[PROBE_LABEL_BYTES];
    char forged[FINDING_TEXT_BYTES_MAX];
    (void)probe_ok(probe, record_read_answer(probe->space, device->id, &record, &probe->error));
    const bool fresh = request != 0 && record.request >= request;
    json_t *agrees = survey_agrees(device, fresh ? record.answer : NULL, own);
    const char *reason = survey_silence(device);
    if (fresh) {
        return survey_row(device, "fresh", NULL, agrees, record.answer);
    }
    if (record.answer != NULL) {
        reason = reason != NULL ? reason : "its answer to the latest request has not arrived";
        return survey_row(device, "old", reason, agrees, record.answer);
    }
    if (record.present) {
        (void)snprintf(forged, sizeof forged, "its answer was written by another device, %s",
                       probe_label(probe, record.author, label));
        reason = memcmp(record.author, device->id, sizeof device->id) != 0
                     ? forged
                     : "its answer is malformed";
    } else if (reason == NULL) {
        reason = request == 0
                     ? "it has not been asked"
                     : "no answer has arrived; only 'meshnode run' of release 0.3 or later answers";
    }
    return survey_row(device, record.present ? "invalid" : "none", reason, agrees, answer_blank());
}

/* Lists `row` in the seen_by of each of its peers, unless its sessions may have ended since. */
static void survey_mark_seen(struct report *report, const json_t *row, json_t *nodes)
{
    const json_t *peers = json_object_get(row, "peers");
    if (strcmp(json_text_at(row, "answer"), "old") == 0 ||
        strcmp(json_text_at(row, "state"), "alive") != 0) {
        return;
    }
    for (size_t n = 0; n < json_array_size(nodes); n++) {
        const json_t *node = json_array_get(nodes, n);
        const char *id = json_text_at(node, "id");
        for (size_t p = 0; p < json_array_size(peers); p++) {
            if (strcmp(json_text_at(json_array_get(peers, p), "id"), id) == 0) {
                report_append(report, json_object_get(node, "seen_by"),
                              json_incref(json_object_get(row, "id")));
                break;
            }
        }
    }
}

json_t *survey_result(struct probe *probe, const struct inquiry *inquiry)
{
    struct report *report = probe->report;
    uint64_t request = inquiry->request;
    if (request == 0) {
        (void)probe_ok(probe, record_read_request(probe->space, &request, &probe->error));
    }
    json_t *nodes = json_array();
    report_append(report, nodes,
                  survey_row(&probe->self, "self", NULL, json_true(), answer_new(probe)));
    for (size_t i = 0; i < probe->devices_count; i++) {
        report_append(report, nodes,
                      survey_other(probe, &probe->devices[i], request, json_array_get(nodes, 0)));
    }
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        survey_mark_seen(report, json_array_get(nodes, i), nodes);
    }
    json_t *result = json_pack(
        "{s:s,s:o,s:o,s:o,s:o,s:o,s:o}", "space", probe->origin.space, "dir",
        json_of_bytes(meshsync_bytes_of(probe->origin.dir)), "id",
        json_of_hex(probe->self.id, sizeof probe->self.id), "time_ms", json_of_u64(probe_age_ms(0)),
        "asked_ms", request != 0 ? json_of_u64(request >> 16) : json_null(), "not_asked",
        inquiry->not_asked[0] != '\0' ? json_of_text(inquiry->not_asked) : json_null(), "nodes",
        nodes);
    if (result == NULL) {
        report_fail(report, MESHSYNC_E_NO_MEMORY, NULL);
    }
    return result;
}
