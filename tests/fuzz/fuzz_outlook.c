/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the file of samples, and the estimators on whatever it holds. The input replaces the start
 * of a valid file, whose checksum is then corrected. */
#include "base/buf.h"
#include "fuzz/kit.h"
#include "outlook/outlook.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct msy_outlook_state state;
    static uint8_t file[MSY_OUTLOOK_BYTES];
    static uint8_t again[MSY_OUTLOOK_BYTES];
    const float values[MESHSYNC_SERIES_COUNT] = {0, 1, 1e9F, 2, -1e9F, 3};
    meshsync_outlook outlook;
    (void)msy_outlook_decode(msy_bytes(data, size), &state);
    msy_outlook_encode(&state, file);
    if (size > 0) {
        memcpy(file, data, size < sizeof file ? size : sizeof file);
    }
    msy_put_be32(file + sizeof file - 4, msy_crc32c(0, file, sizeof file - 4));
    if (!msy_outlook_decode(msy_bytes(file, sizeof file), &state)) {
        kit_must(state.timing.credit == 0);
        return 0;
    }
    msy_outlook_encode(&state, again);
    kit_must(memcmp(file, again, sizeof file) == 0);
    const uint64_t now_ms = size % 2 == 0 ? state.samples.newest_ms : UINT64_C(1) << 40;
    const struct msy_timing_input input = {24, 0, size % 3, size % 5 == 0, now_ms};
    (void)msy_samples_add(&state.samples, now_ms, values);
    msy_samples_describe(&state.samples, now_ms, &outlook);
    (void)msy_forecast_ms(UINT64_C(1) << 44, outlook.trends[0].week_mean);
    if (msy_timing_advance(&state.timing, &state.samples, &input)) {
        msy_timing_spend(&state.timing);
    }
    kit_must(state.timing.credit <= (uint64_t)12 * MSY_TOKEN);
    msy_outlook_encode(&state, again);
    kit_must(msy_outlook_decode(msy_bytes(again, sizeof again), &state));
    return 0;
}
