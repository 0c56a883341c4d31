/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes stored plans and reports. What is accepted must survive a round trip, and any text must
 * give a report that other nodes accept. */
#include <stdlib.h>
#include <string.h>

#include <meshsync/write.h>

#include "fuzz/kit.h"
#include "ml/rollout/records.h"

static void check_plan(const struct msy_plan *plan)
{
    struct msy_plan again;
    char *text = msy_plan_write(plan);
    const meshsync_value value = meshsync_value_json(text);
    kit_must(msy_plan_read(&value, &again) == MESHSYNC_OK);
    kit_must(memcmp(again.id, plan->id, sizeof again.id) == 0 && strcmp(again.tag, plan->tag) == 0);
    kit_must(again.alias_hlc == plan->alias_hlc && again.tag_hlc == plan->tag_hlc);
    kit_must(again.share == plan->share && again.max_failures == plan->max_failures);
    kit_must(again.aborted == plan->aborted && again.devices_count == plan->devices_count);
    for (size_t i = 0; i < plan->devices_count; i++) {
        kit_must(msy_plan_selects(&again, plan->devices[i]));
    }
    msy_plan_fini(&again);
    free(text);
}

static void check_report(const struct msy_report *report)
{
    struct msy_report again;
    char *text = msy_report_write(report);
    const meshsync_value value = meshsync_value_json(text);
    kit_must(msy_report_read(&value, &again) == MESHSYNC_OK);
    kit_must(again.state == report->state && strcmp(again.why, report->why) == 0);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_JSON, .bytes = {data, size}};
    char why[2 * MESHSYNC_ROLLOUT_WHY_BYTES_MAX] = "";
    struct msy_plan plan;
    struct msy_report report;
    /* Any other status would let one bad record stop all devices. */
    if (msy_plan_read(&value, &plan) != MESHSYNC_E_INVALID) {
        check_plan(&plan);
        msy_plan_fini(&plan);
    }
    kit_must(msy_report_read(&value, &report) != MESHSYNC_E_NO_MEMORY);
    check_report(&report);
    for (size_t i = 0; size > 0 && i + 1 < sizeof why; i++) {
        why[i] = (char)data[i % size];
    }
    msy_report_explain(&report, why);
    check_report(&report);
    return 0;
}
