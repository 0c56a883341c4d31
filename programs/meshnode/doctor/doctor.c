/* SPDX-License-Identifier: Apache-2.0 */
/* The 'doctor' command, which explains why a node or a whole mesh is not in sync. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "commands.h"
#include "commands/compact_blocker.h"
#include "commands/space_storage.h"
#include "doctor/checks.h"
#include "doctor/survey.h"
#include "health/expiries.h"
#include "health/liveness.h"
#include "http/server.h"
#include "lookup.h"
#include "share/sharing.h"
#include "store/earlier_readers.h"

struct doctor {
    struct cli_context *ctx;
    struct subject subject;
    struct report report;
    struct probe *probes; /* One for each space; owned. */
    size_t count;
};

static bool doctor_has_listened(const char *dir)
{
    char line[PATH_MAX];
    (void)snprintf(line, sizeof line, "%s/addresses.txt", dir);
    FILE *file = fopen(line, "re");
    bool has = false;
    while (file != NULL && !has && fgets(line, sizeof line, file) != NULL) {
        has = strncmp(line, "listen ", 7) == 0;
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    return has;
}

/* Push, pull and visits start the node themselves. It has to run only for others, whom neither a
 * clone serves nor a node that has never been online. */
static bool doctor_runs_on_demand(const struct cli_context *ctx)
{
    meshsync_collection_info versions = {.size = sizeof versions};
    meshsync_content_rule rule = {.size = sizeof rule};
    meshsync_space *space = NULL;
    uint32_t count = 0;
    for (; meshsync_space_at(ctx->node, count, &space) == MESHSYNC_OK; count++) {
        if (space_storage_exists(space) && !doctor_has_listened(ctx->dir)) {
            continue;
        }
        if (meshsync_collection_find(space, MSY_VERSIONS_COLLECTION, &versions, NULL) !=
                MESHSYNC_OK ||
            (sharing_has(ctx->dir, "addresses.txt") &&
             (meshsync_content_rule_at(space, 0, &rule, NULL) != MESHSYNC_OK ||
              rule.want != MESHSYNC_WANT_ASK))) {
            return false;
        }
    }
    return count > 0 && !cli_given(&ctx->args, CLI_OPT_MESH);
}

static void doctor_check_process(struct doctor *doctor)
{
    const struct cli_context *ctx = doctor->ctx;
    const struct finding_origin origin = {.node = doctor->subject.id, .dir = doctor->subject.dir};
    struct report *report = &doctor->report;
    char owner[64];
    if (ctx->running || doctor_runs_on_demand(ctx)) {
        return;
    }
    if (!ctx->beside) {
        report_add(report, &origin, FINDING_NOT_RUNNING, NULL, "the node is not running");
        report_evidence(report, "no process owns the data directory; if the node is a service or "
                                "needs options, start it in its usual way");
    } else if (ctx->owner.shared != 0) {
        report_add(report, &origin, FINDING_NETWORK_OFF, NULL, "the node's network is off");
        report_evidence(report, "%s owns the data directory, but has not started the node",
                        cli_owner_name(ctx, owner));
    } else {
        report_add(report, &origin, FINDING_OWNER_SILENT, NULL,
                   "the node's connections cannot be checked");
        report_evidence(report, "%s owns the data directory, but does not share it with this user",
                        cli_owner_name(ctx, owner));
    }
}

/* Returns false if the node must be restarted. Its store may then be unreadable. */
static bool doctor_check_writing(struct doctor *doctor)
{
    const struct finding_origin origin = {.node = doctor->subject.id, .dir = doctor->subject.dir};
    meshsync_error error = {0};
    const meshsync_status status = liveness_check(doctor->ctx->node, &error);
    if (status == MESHSYNC_E_STATE) {
        report_add(&doctor->report, &origin, FINDING_RESTART_NEEDED, NULL,
                   liveness_is_stuck() ? "the node is stuck, and needs a restart"
                                       : "the node cannot write, and needs a restart");
    } else if (status == MESHSYNC_E_IO) {
        report_add(&doctor->report, &origin, FINDING_DISK_FAILING, NULL,
                   "the node cannot write while its disk fails");
    } else {
        return true; /* doctor_check_process() reports an owner that cannot be asked. */
    }
    report_evidence(&doctor->report, "%s", error.message);
    return status != MESHSYNC_E_STATE;
}

/* A running node has been upgraded, so no earlier release can have it open. */
static void doctor_check_upgrade(struct doctor *doctor)
{
    const struct finding_origin origin = {.node = doctor->subject.id, .dir = doctor->subject.dir};
    if (!doctor->subject.running && msy_store_has_earlier_readers(doctor->ctx->dir)) {
        report_add(&doctor->report, &origin, FINDING_RESTART_NEEDED, NULL,
                   "a program of a release before 0.6 has the node open, so it cannot be upgraded");
        report_evidence(&doctor->report, "end that program, and start it with this release; "
                                         "'fuser -v' on the node's data.mdb names it");
    }
}

static void doctor_check_journal(struct doctor *doctor)
{
    const struct finding_origin origin = {.node = doctor->subject.id, .dir = doctor->subject.dir};
    meshsync_journal_damage damage = {.size = sizeof damage};
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = meshsync_node_journal_damage(doctor->ctx->node, &damage, &error);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_CORRUPT) {
        report_fail(&doctor->report, status, &error);
    } else if (status != MESHSYNC_OK || damage.message[0] != '\0') {
        report_add(&doctor->report, &origin, FINDING_JOURNAL_DAMAGED, NULL, "%s",
                   status == MESHSYNC_OK ? damage.message : error.message);
        report_evidence(&doctor->report, "this finding stays until the stopped node is repaired");
    }
}

static void doctor_check_expiry(void *user, const struct expiry *expiry)
{
    enum { NOTICE_S = 14 * 86400 }; /* As in the alert Expiring. */
    struct doctor *doctor = user;
    const struct finding_origin origin = {.node = doctor->subject.id, .dir = doctor->subject.dir};
    const int64_t left_s = expiry->at_s - time(NULL);
    const time_t at = (time_t)expiry->at_s;
    struct tm utc;
    char when[32] = "";
    if (left_s < NOTICE_S && gmtime_r(&at, &utc) != NULL) {
        (void)strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", &utc);
        report_add(&doctor->report, &origin, left_s < 0 ? FINDING_EXPIRED : FINDING_EXPIRING, NULL,
                   "the %s '%s' %s at %s", expiry->kind, expiry->name,
                   left_s < 0 ? "expired" : "expires", when);
        report_evidence(&doctor->report, "%s", expiry->advice);
    }
}

static void doctor_check_expiries(struct doctor *doctor)
{
    const struct expiry_visitor visitor = {doctor_check_expiry, doctor};
    const meshsync_status status =
        expiries_list(doctor->ctx->node, doctor->ctx->daemon, visitor, &(meshsync_error){0});
    if (status != MESHSYNC_OK) {
        report_note(&doctor->report, "the expiry of tokens was not checked: %s",
                    meshsync_strerror(status));
    }
}

static void doctor_add_space(struct doctor *doctor, meshsync_space *space)
{
    struct probe *grown = realloc(doctor->probes, (doctor->count + 1) * sizeof *grown);
    if (grown == NULL) {
        report_fail(&doctor->report, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    doctor->probes = grown;
    probe_init(&grown[doctor->count++], &doctor->subject, space, &doctor->report);
}

static void doctor_add_all_spaces(struct doctor *doctor)
{
    const struct finding_origin origin = {.node = doctor->subject.id, .dir = doctor->subject.dir};
    const bool is_relay = check_mailboxes(&doctor->report, doctor->ctx->node, origin);
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    check_erased_spaces(&doctor->report, doctor->ctx->node, origin);
    for (uint32_t i = 0; (status = meshsync_space_at(doctor->ctx->node, i, &space)) == MESHSYNC_OK;
         i++) {
        meshsync_space_info info = {.size = sizeof info};
        if (meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.left != 0 &&
            !blocker_is_void(space)) {
            report_note(&doctor->report, "space '%s' was left, so it does not sync", info.name);
        } else {
            doctor_add_space(doctor, space);
        }
    }
    if (status != MESHSYNC_E_END) {
        report_fail(&doctor->report, status, NULL);
    } else if (doctor->count == 0 && !is_relay) {
        report_note(
            &doctor->report,
            "this node has no space to sync; use 'meshnode space create' or 'meshnode space join'");
    }
}

static void doctor_merge(struct probe *probe, const struct device *device, const json_t *row)
{
    const json_t *findings = json_object_get(row, "findings");
    const char *answer = json_text_at(row, "answer");
    char label[PROBE_LABEL_BYTES];
    (void)probe_label(probe, device->id, label);
    if (strcmp(answer, "fresh") == 0) {
        for (size_t i = 0; i < json_array_size(findings); i++) {
            report_insert(probe->report, json_incref(json_array_get(findings, i)));
        }
    } else if (strcmp(answer, "invalid") == 0) {
        report_add(probe->report, &probe->origin, FINDING_INVALID_ANSWER, device->id,
                   "the survey record of %s was ignored", label);
        report_evidence(probe->report, "%s", json_text_at(row, "reason"));
    } else if (device->state != 0 && !device->away) {
        report_note(probe->report, "space '%s': %s is known only through its neighbours: %s",
                    probe->info.name, label, json_text_at(row, "reason"));
    }
}

static void doctor_survey(struct doctor *doctor, struct patience *patience)
{
    struct inquiry *inquiries = calloc(doctor->count + 1, sizeof *inquiries);
    if (inquiries == NULL) {
        report_fail(&doctor->report, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    for (size_t i = 0; i < doctor->count; i++) {
        survey_ask(&doctor->probes[i], &inquiries[i]);
    }
    patience->begin_ms = monotonic_ms();
    for (size_t i = 0; i < doctor->count; i++) {
        struct probe *probe = &doctor->probes[i];
        if (inquiries[i].request == 0) {
            report_note(&doctor->report, "space '%s': the other nodes were not asked: %s",
                        probe->origin.space, inquiries[i].not_asked);
            continue;
        }
        survey_wait(probe, &inquiries[i], patience);
        json_t *result = survey_result(probe, &inquiries[i]);
        for (size_t d = 0; d < probe->devices_count; d++) {
            doctor_merge(probe, &probe->devices[d],
                         json_array_get(json_object_get(result, "nodes"), d + 1));
        }
        json_decref(result);
    }
    free(inquiries);
}

static void doctor_print_finding(struct io *io, const json_t *finding, const json_t *id)
{
    const json_t *evidence = json_object_get(finding, "evidence");
    const bool remote = json_equal(json_object_get(finding, "node"), id) == 0;
    io_printf(io, "%s %s", json_text_at(finding, "severity"), json_text_at(finding, "code"));
    if (json_text_at(finding, "space")[0] != '\0') {
        io_printf(io, " in space '%s'", json_text_at(finding, "space"));
    }
    if (remote) {
        io_printf(io, ", reported by %.8s", json_text_at(finding, "node"));
    }
    io_printf(io, ": %s\n", json_text_at(finding, "summary"));
    for (size_t i = 0; i < json_array_size(evidence); i++) {
        io_printf(io, "  evidence: %s\n", json_string_value(json_array_get(evidence, i)));
    }
    io_printf(io, "  next%s %s\n  runbook:  %s\n\n", remote ? ", on that node:" : ":    ",
              json_text_at(finding, "next"), json_text_at(finding, "runbook"));
}

static int doctor_print(const struct doctor *doctor)
{
    struct cli_context *ctx = doctor->ctx;
    const struct report *report = &doctor->report;
    const size_t count = json_array_size(report->findings);
    if (report->error.status != MESHSYNC_OK) {
        return cli_error(ctx, report->error.status, &report->error);
    }
    json_t *id =
        ctx->node != NULL ? json_of_hex(doctor->subject.id, MESHSYNC_NODE_ID_BYTES) : json_null();
    bool good = id != NULL;
    if (ctx->json) {
        good = json_line(ctx, json_pack("{s:O,s:b,s:O,s:O}", "id", id, "healthy", count == 0,
                                        "findings", report->findings, "notes", report->notes));
    } else if (good) {
        char number[32];
        for (size_t i = 0; i < count; i++) {
            doctor_print_finding(&ctx->io, json_array_get(report->findings, i), id);
        }
        for (size_t i = 0; i < json_array_size(report->notes); i++) {
            io_printf(&ctx->io, "note: %s\n", json_string_value(json_array_get(report->notes, i)));
        }
        io_printf(&ctx->io, "%s finding%s\n", count > 0 ? group_digits(count, number) : "no",
                  plural_s(count));
    }
    json_decref(id);
    return !good ? no_memory(ctx) : count > 0 ? CLI_EXIT_NEGATIVE : CLI_EXIT_DONE;
}

int cmd_doctor(struct cli_context *ctx, int argc, char **argv)
{
    struct doctor doctor = {.ctx = ctx};
    meshsync_space *space = NULL;
    struct patience patience;
    int code = survey_patience(ctx, &patience);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    subject_of_command(&doctor.subject, ctx);
    report_init(&doctor.report);
    if (!doctor_check_writing(&doctor)) {
        code = doctor_print(&doctor);
    } else if (argc > 0) {
        code = find_space(ctx, argv[0], &space);
    }
    if (code != CLI_EXIT_DONE) {
        report_fini(&doctor.report);
        return code;
    }
    doctor_check_process(&doctor);
    doctor_check_upgrade(&doctor);
    doctor_check_journal(&doctor);
    if (space == NULL || !http_is_request(ctx)) { /* A token for one space must see no others. */
        doctor_check_expiries(&doctor);
        check_git(&doctor.report,
                  (struct finding_origin){.node = doctor.subject.id, .dir = doctor.subject.dir});
    }
    if (space != NULL) {
        doctor_add_space(&doctor, space);
    } else {
        doctor_add_all_spaces(&doctor);
    }
    probes_settle(doctor.probes, doctor.count);
    for (size_t i = 0; i < doctor.count; i++) {
        check_space(&doctor.probes[i]);
        check_recovery(&doctor.probes[i]);
    }
    const struct finding_origin origin = {
        .node = doctor.subject.id, .dir = doctor.subject.dir, .space = argc > 0 ? argv[0] : NULL};
    check_connectors(&doctor.report, doctor.subject.node, origin, ctx);
    if (cli_given(&ctx->args, CLI_OPT_MESH)) {
        doctor_survey(&doctor, &patience);
    }
    code = doctor_print(&doctor);
    for (size_t i = 0; i < doctor.count; i++) {
        probe_fini(&doctor.probes[i]);
    }
    free(doctor.probes);
    report_fini(&doctor.report);
    return code;
}

static int doctor_without_node(struct cli_context *ctx, enum finding_kind kind, const char *summary,
                               const char *evidence)
{
    struct doctor doctor = {.ctx = ctx};
    const struct finding_origin origin = {.dir = doctor.subject.dir};
    subject_of_command(&doctor.subject, ctx);
    report_init(&doctor.report);
    report_add(&doctor.report, &origin, kind, NULL, "%s", summary);
    report_evidence(&doctor.report, "%s", evidence);
    check_git(&doctor.report, origin);
    const int code = doctor_print(&doctor);
    report_fini(&doctor.report);
    io_flush(&ctx->io);
    return code;
}

int cmd_doctor_unreadable(struct cli_context *ctx, const meshsync_error *error)
{
    return doctor_without_node(ctx, FINDING_STORE_UNREADABLE,
                               "the store is damaged and does not open", error->message);
}

int cmd_doctor_frozen(struct cli_context *ctx)
{
    return doctor_without_node(ctx, FINDING_NOT_RESPONDING, "the node does not respond",
                               "its process holds the control socket, but accepts no command; it "
                               "may be suspended, or waiting for a disk");
}
