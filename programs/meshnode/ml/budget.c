/* SPDX-License-Identifier: Apache-2.0 */
/* The commands 'budget' and 'task ledger', which set and show privacy budgets. */
#include <stdlib.h>

#include <meshsync/federated.h>

#include "lookup.h"
#include "ml/federated.h"
#include "print.h"
#include "values/values.h"

const char budget_details[] =
    "A budget limits what all tasks together reveal about each person in one of\n"
    "this device's data sets. Setting it again keeps what it has spent. After a\n"
    "restore, it needs a published total and news from every member, or --spent.\n";

bool cmd_budget_reads(const struct cli_context *ctx)
{
    return ctx->command->handler == cmd_budget && !cli_given(&ctx->args, CLI_OPT_EPSILON) &&
           !cli_given(&ctx->args, CLI_OPT_DELTA) && !cli_given(&ctx->args, CLI_OPT_SPENT);
}

static int budget_print(struct cli_context *ctx, const meshsync_budget *budget)
{
    if (!ctx->json) {
        io_printf(&ctx->io,
                  "%s: spent epsilon %.4g of %g at delta %g, %.3f left for one more task\n",
                  budget->name, budget->spent, budget->epsilon, budget->delta,
                  (double)(int64_t)(budget->remaining * 1000 + 1e-9) / 1000);
        return CLI_EXIT_DONE;
    }
    json_t *line =
        json_pack("{sosssfsfsfsf}", "device", json_of_hex(budget->device, sizeof budget->device),
                  "name", budget->name, "epsilon", budget->epsilon, "delta", budget->delta, "spent",
                  budget->spent, "remaining", budget->remaining);
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

static int budget_change(struct cli_context *ctx, const char *name)
{
    static const enum cli_option options[] = {CLI_OPT_EPSILON, CLI_OPT_DELTA, CLI_OPT_SPENT};
    meshsync_error error = {0};
    double numbers[3] = {0};
    const bool has_spent = cli_given(&ctx->args, CLI_OPT_SPENT);
    for (int i = 0; i < (has_spent ? 3 : 2); i++) {
        const char *text = cli_text(&ctx->args, options[i]);
        char *end = NULL;
        if (text == NULL) {
            return cli_usage(ctx, "setting a budget needs both --epsilon and --delta");
        }
        numbers[i] = strtod(text, &end);
        if (end == text || *end != '\0') {
            return cli_usage(ctx, "--%s: '%s' is not a number such as 0.5 or 1e-6",
                             cli_option_name(options[i]), text);
        }
    }
    const meshsync_status status = meshsync_budget_set(ctx->node, name, numbers[0], numbers[1],
                                                       has_spent ? &numbers[2] : NULL, &error);
    if (status == MESHSYNC_E_REFUSED) {
        return cli_fail(ctx, status, "%s (--spent)", error.message);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int cmd_budget(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {0};
    meshsync_budget budget = {.size = sizeof budget};
    const bool may_resume =
        !cmd_budget_reads(ctx) && !cli_given(&ctx->args, CLI_OPT_SPENT) &&
        meshsync_budget_get(ctx->node, argv[0], &budget, NULL) == MESHSYNC_E_NOT_FOUND;
    const int code = cmd_budget_reads(ctx) ? CLI_EXIT_DONE : budget_change(ctx, argv[0]);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = meshsync_budget_get(ctx->node, argv[0], &budget, &error);
    if (status == MESHSYNC_OK && may_resume && budget.spent > 0) {
        cli_warn(ctx,
                 "the budget resumes from the published epsilon %.4g; if this device has spent "
                 "more, set it again with --spent",
                 budget.spent);
    }
    return status == MESHSYNC_OK ? budget_print(ctx, &budget)
                                 : cli_fail(ctx, status, "%s", error.message);
}

int cmd_task_ledger(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {0};
    meshsync_budget budget = {.size = sizeof budget};
    meshsync_space *space = NULL;
    int code = find_space(ctx, argv[0], &space);
    while (code == CLI_EXIT_DONE) {
        const meshsync_status status = meshsync_budget_next(space, &budget, &error);
        if (status == MESHSYNC_E_PROTOCOL) {
            cli_warn(ctx, "%s", error.message);
            continue;
        }
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
        }
        if (!ctx->json) {
            print_hex(ctx, budget.device, 4);
            io_text(&ctx->io, "  ");
        }
        code = budget_print(ctx, &budget);
    }
    return code;
}
