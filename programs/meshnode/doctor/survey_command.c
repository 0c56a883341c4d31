/* SPDX-License-Identifier: Apache-2.0 */
/* The 'survey' command, which shows how each node of a space sees the mesh. */
#include <inttypes.h>

#include "commands.h"
#include "doctor/checks.h"
#include "doctor/survey.h"
#include "lookup.h"

static uint64_t survey_number(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static void survey_print_peer(struct io *io, const json_t *peer)
{
    char lag[32];
    io_printf(
        io, "  peer %.8s  lag %s  behind %" PRIu64 "  digests %s  %s\n", json_text_at(peer, "id"),
        json_is_null(json_object_get(peer, "lag")) ? "unknown"
                                                   : group_digits(survey_number(peer, "lag"), lag),
        survey_number(peer, "behind"), json_text_at(peer, "digests"),
        json_text_at(peer, "address"));
}

static void survey_print_node(struct io *io, const json_t *node, bool self)
{
    const json_t *agrees = json_object_get(node, "agrees");
    const json_t *seen_by = json_object_get(node, "seen_by");
    const json_t *peers = json_object_get(node, "peers");
    const json_t *findings = json_object_get(node, "findings");
    const char *name = json_text_at(node, "name");
    io_printf(io, "%.8s%s%s  %s  %s\n", json_text_at(node, "id"), name[0] != '\0' ? " " : "", name,
              json_text_at(node, "state"),
              self                   ? "this node"
              : json_is_null(agrees) ? "data not compared"
              : json_is_true(agrees) ? "same data"
                                     : "different data");
    const uint64_t changes = survey_number(node, "lacks");
    const uint64_t files = survey_number(node, "missing_files");
    if (changes > 0) {
        io_printf(io, "  away and behind by %" PRIu64 " change%s\n", changes, plural_s(changes));
    }
    if (json_is_true(json_object_get(node, "folder_blocked"))) {
        io_text(io, "  a folder is blocked\n");
    }
    if (files > 0) {
        io_printf(io, "  lacks %" PRIu64 " file%s%s\n", files, plural_s(files),
                  json_is_true(json_object_get(node, "no_room")) ? ", and has no room" : "");
    }
    if (json_text_at(node, "reason")[0] != '\0') {
        io_printf(io, "  silent: %s\n", json_text_at(node, "reason"));
        for (size_t i = 0; i < json_array_size(seen_by); i++) {
            io_printf(io, "  seen by %.8s\n", json_string_value(json_array_get(seen_by, i)));
        }
    }
    if (json_text_at(node, "digest")[0] != '\0') {
        io_printf(io, "  release %s  digest %.16s  as of %" PRIu64 " s ago%s\n",
                  json_text_at(node, "release"), json_text_at(node, "digest"),
                  probe_age_ms(survey_number(node, "time_ms")) / 1000,
                  json_is_true(json_object_get(node, "truncated")) ? "  (lists cut short)" : "");
    }
    for (size_t i = 0; i < json_array_size(peers); i++) {
        survey_print_peer(io, json_array_get(peers, i));
    }
    for (size_t i = 0; i < json_array_size(findings); i++) {
        const json_t *finding = json_array_get(findings, i);
        io_printf(io, "  %s: %s\n", json_text_at(finding, "code"),
                  json_text_at(finding, "summary"));
    }
}

static int survey_print(struct cli_context *ctx, json_t *result)
{
    const json_t *nodes = json_object_get(result, "nodes");
    if (ctx->json) {
        return json_line(ctx, json_incref(result)) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    if (json_text_at(result, "not_asked")[0] != '\0') {
        cli_warn(ctx, "the other nodes were not asked: %s", json_text_at(result, "not_asked"));
    }
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        survey_print_node(&ctx->io, json_array_get(nodes, i), i == 0);
    }
    return CLI_EXIT_DONE;
}

int cmd_survey(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_space *space = NULL;
    struct patience patience;
    int code = survey_patience(ctx, &patience);
    code = code == CLI_EXIT_DONE ? find_space(ctx, argv[0], &space) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    struct inquiry inquiry = {.request = 0};
    struct subject subject;
    struct report report;
    struct probe probe;
    subject_of_command(&subject, ctx);
    report_init(&report);
    probe_init(&probe, &subject, space, &report);
    if (!cli_given(&ctx->args, CLI_OPT_CACHED)) {
        probes_settle(&probe, 1); /* Before the request, whose own traffic is no backlog. */
        patience.begin_ms = monotonic_ms();
        survey_ask(&probe, &inquiry);
    }
    check_space(&probe);
    check_connectors(probe.report, subject.node, probe.origin, ctx);
    survey_wait(&probe, &inquiry, &patience);
    json_t *result = survey_result(&probe, &inquiry);
    code = report.error.status == MESHSYNC_OK ? survey_print(ctx, result)
                                              : cli_error(ctx, report.error.status, &report.error);
    json_decref(result);
    probe_fini(&probe);
    report_fini(&report);
    return code;
}
