/* SPDX-License-Identifier: Apache-2.0 */
/* Renews or checks the summary for a visit that is no part of a push, pull or prune. */
#include "workcopy/session.h"
#include "workcopy/summary.h"

static meshsync_status summary_visit_run(struct msy_wc_call *call, const void *argument)
{
    struct msy_packs *packs = *(struct msy_packs *const *)argument;
    call->space = packs->storage->space->handle;
    return msy_wc_summary_write(call, packs, NULL, false);
}

static meshsync_status summary_visit_renew(struct msy_packs *packs)
{
    static const struct msy_wc_command command = {"summary", 0, summary_visit_run};
    return msy_wc_run(&command, &packs, NULL, NULL, packs->error);
}

static meshsync_status summary_visit_run_check(struct msy_wc_call *call, const void *argument)
{
    struct msy_packs *packs = *(struct msy_packs *const *)argument;
    call->space = packs->storage->space->handle;
    return msy_wc_summary_check_log(call, packs);
}

static meshsync_status summary_visit_check(struct msy_packs *packs)
{
    static const struct msy_wc_command command = {"summary", 0, summary_visit_run_check};
    return msy_wc_run(&command, &packs, NULL, NULL, packs->error);
}

const struct msy_summary_hooks msy_summary_hooks = {.renew = summary_visit_renew,
                                                    .check_log = summary_visit_check};
