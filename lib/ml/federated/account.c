/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, merges and totals the state of a privacy budget. */
#include "ml/federated/format.h"

bool msy_fed_account_parse(meshsync_bytes bytes, struct msy_fed_account *account)
{
    struct msy_cursor cursor;
    uint8_t format = 0;
    uint64_t bits[2] = {0};
    msy_cursor_init(&cursor, bytes);
    bool valid = bytes.len <= MSY_FED_ACCOUNT_BYTES_MAX && msy_cursor_u8(&cursor, &format) &&
                 format == MSY_FED_FORMAT && msy_cursor_be64(&cursor, &bits[0]) &&
                 msy_cursor_be64(&cursor, &bits[1]);
    memcpy(&account->epsilon, &bits[0], sizeof bits[0]);
    memcpy(&account->delta, &bits[1], sizeof bits[1]);
    account->lives_count = 0;
    while (valid && msy_cursor_left(&cursor) > 0) {
        const uint32_t i = account->lives_count++;
        valid = msy_cursor_be64(&cursor, &account->lives[i].id) &&
                msy_cursor_be64(&cursor, &account->lives[i].cost) &&
                account->lives[i].cost <= MSY_FED_COST_MAX;
    }
    return valid && account->lives_count > 0 &&
           msy_fed_privacy_valid(account->epsilon, account->delta);
}

meshsync_bytes msy_fed_account_encode(const struct msy_fed_account *account, uint8_t *out)
{
    uint64_t bits[2];
    memcpy(&bits[0], &account->epsilon, sizeof bits[0]);
    memcpy(&bits[1], &account->delta, sizeof bits[1]);
    out[0] = MSY_FED_FORMAT;
    msy_put_be64(out + 1, bits[0]);
    msy_put_be64(out + 9, bits[1]);
    size_t len = 17;
    for (uint32_t i = 0; i < account->lives_count; i++, len += 16) {
        msy_put_be64(out + len, account->lives[i].id);
        msy_put_be64(out + len + 8, account->lives[i].cost);
    }
    return msy_bytes(out, len);
}

bool msy_fed_account_merge(struct msy_fed_account *account, const struct msy_fed_account *other)
{
    for (uint32_t i = 0; i < other->lives_count; i++) {
        uint32_t at = 0;
        while (at < account->lives_count && account->lives[at].id != other->lives[i].id) {
            at++;
        }
        if (at == MSY_FED_LIVES_MAX) {
            return false;
        }
        if (at == account->lives_count) {
            account->lives[account->lives_count++] = other->lives[i];
        } else if (account->lives[at].cost < other->lives[i].cost) {
            account->lives[at].cost = other->lives[i].cost;
        }
    }
    return true;
}

uint64_t msy_fed_account_spent(const struct msy_fed_account *account)
{
    msy_fed_wide total = 0;
    for (uint32_t i = 0; i < account->lives_count; i++) {
        total += account->lives[i].cost;
    }
    return total < MSY_FED_COST_MAX ? (uint64_t)total : MSY_FED_COST_MAX;
}

uint64_t msy_fed_account_left(const struct msy_fed_account *account)
{
    const uint64_t allowance = msy_fed_allowance(account->epsilon, account->delta);
    const uint64_t spent = msy_fed_account_spent(account);
    return spent < allowance ? allowance - spent : 0;
}
