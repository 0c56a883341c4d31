/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the samples and the token bucket (docs/internals/outlook.md). */
#include <math.h>

#include "base/buf.h"
#include "outlook/outlook.h"

enum { FORMAT_CHECKED_BYTES = MSY_OUTLOOK_BYTES - 4 };

static const uint8_t format_magic[8] = {'m', 's', 'y', 'o', 'u', 't', 'l', 1};

static uint8_t *format_put_u64(uint8_t *at, uint64_t value)
{
    msy_put_be64(at, value);
    return at + 8;
}

static uint8_t *format_put_float(uint8_t *at, float value)
{
    uint32_t bits = 0;
    memcpy(&bits, &value, sizeof bits);
    msy_put_be32(at, bits);
    return at + 4;
}

void msy_outlook_encode(const struct msy_outlook_state *state, uint8_t out[MSY_OUTLOOK_BYTES])
{
    memcpy(out, format_magic, sizeof format_magic);
    uint8_t *at = format_put_u64(out + sizeof format_magic, state->samples.newest_ms);
    at = format_put_u64(at, state->timing.credit);
    at = format_put_u64(at, state->timing.since_ms);
    at = format_put_float(at, (float)state->timing.waited);
    *at++ = state->unfinished ? 1 : 0;
    for (int series = 0; series < MESHSYNC_SERIES_COUNT; series++) {
        const struct msy_unusual *unusual = &state->samples.unusual[series];
        at = format_put_u64(at, unusual->since_ms);
        at = format_put_float(at, unusual->value);
        at = format_put_float(at, unusual->low);
        at = format_put_float(at, unusual->high);
        for (int i = 0; i < MSY_SAMPLES_WEEK; i++) {
            at = format_put_float(at, state->samples.values[series][i]);
        }
    }
    msy_put_be32(at, msy_crc32c(0, out, FORMAT_CHECKED_BYTES));
}

/* This and the next function fail the cursor on a number that later arithmetic could overflow. */
static uint64_t format_u64(struct msy_cursor *in)
{
    uint64_t value = 0;
    in->failed = !msy_cursor_be64(in, &value) || value >> 47 != 0;
    return value;
}

static float format_float(struct msy_cursor *in, bool may_be_unknown)
{
    uint32_t bits = 0;
    float value = 0;
    (void)msy_cursor_be32(in, &bits);
    memcpy(&value, &bits, sizeof value);
    in->failed = in->failed || value > 1e30F || value < -1e30F || (isnan(value) && !may_be_unknown);
    return value;
}

static bool format_read(meshsync_bytes bytes, struct msy_outlook_state *state)
{
    struct msy_cursor in;
    uint8_t unfinished = 0;
    uint32_t crc = 0;
    if (bytes.len != MSY_OUTLOOK_BYTES ||
        memcmp(bytes.data, format_magic, sizeof format_magic) != 0) {
        return false;
    }
    msy_cursor_init(&in, bytes);
    (void)msy_cursor_take(&in, sizeof format_magic);
    state->samples.newest_ms = format_u64(&in);
    state->timing.credit = format_u64(&in);
    state->timing.since_ms = format_u64(&in);
    state->timing.waited = (double)format_float(&in, false);
    state->unfinished = msy_cursor_u8(&in, &unfinished) && unfinished == 1;
    for (int series = 0; series < MESHSYNC_SERIES_COUNT; series++) {
        struct msy_unusual *unusual = &state->samples.unusual[series];
        unusual->since_ms = format_u64(&in);
        unusual->value = format_float(&in, false);
        unusual->low = format_float(&in, false);
        unusual->high = format_float(&in, false);
        for (int i = 0; i < MSY_SAMPLES_WEEK; i++) {
            state->samples.values[series][i] = format_float(&in, true);
        }
    }
    return msy_cursor_be32(&in, &crc) && crc == msy_crc32c(0, bytes.data, FORMAT_CHECKED_BYTES) &&
           unfinished <= 1 && state->timing.waited >= 0;
}

bool msy_outlook_decode(meshsync_bytes bytes, struct msy_outlook_state *state)
{
    if (format_read(bytes, state)) {
        return true;
    }
    state->timing = (struct msy_timing){.credit = 0};
    state->unfinished = false;
    msy_samples_init(&state->samples);
    return false;
}
