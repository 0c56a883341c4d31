/* SPDX-License-Identifier: Apache-2.0 */
/* Validates the records of a round, and the private file of an aggregator. */
#include "ml/federated/format.h"

void msy_fed_hash(meshsync_bytes bytes, uint8_t hash[MSY_FED_HASH_BYTES])
{
    (void)crypto_generichash(hash, MSY_FED_HASH_BYTES, bytes.data, bytes.len, NULL, 0);
}

struct msy_fed_verdict msy_fed_blame(enum msy_fed_void reason, uint32_t index)
{
    return (struct msy_fed_verdict){(uint8_t)reason, {(uint8_t)(index >> 8), (uint8_t)index}};
}

size_t msy_fed_parts(const struct msy_fed_definition *definition, enum msy_fed_step step,
                     struct msy_fed_verdict verdict)
{
    const bool has_vector =
        step != MSY_FED_KEY && step != MSY_FED_LIST && verdict.reason == MSY_FED_VALID;
    return has_vector ? definition->size / MSY_FED_PART_WORDS + 1 : 0;
}

static bool format_verdict_valid(const struct msy_fed_definition *definition,
                                 struct msy_fed_verdict verdict)
{
    const uint32_t devices = verdict.reason >= MSY_FED_BAD_INPUT ? definition->contributors_count
                                                                 : definition->aggregators_count;
    return verdict.reason <= MSY_FED_BAD_NAMES && msy_get_be16(verdict.blame) < devices;
}

/* Checks entries that begin with a contributor. Their ascending order rules out duplicates. */
static bool format_list_valid(const struct msy_fed_definition *definition, meshsync_bytes list,
                              size_t entry_bytes)
{
    uint32_t lowest = 0;
    if (list.len % entry_bytes != 0 || list.len / entry_bytes < definition->minimum) {
        return false;
    }
    for (size_t at = 0; at < list.len; at += entry_bytes) {
        const uint32_t index = msy_get_be16(list.data + at);
        if (index < lowest || index >= definition->contributors_count) {
            return false;
        }
        lowest = index + 1;
    }
    return true;
}

bool msy_fed_record_parse(const struct msy_fed_definition *definition, enum msy_fed_step step,
                          meshsync_bytes header, struct msy_fed_record *record)
{
    struct msy_cursor cursor;
    uint8_t format = 0;
    msy_fed_hash(header, record->hash);
    msy_cursor_init(&cursor, header);
    if (!msy_cursor_u8(&cursor, &format) || format != MSY_FED_FORMAT ||
        !msy_cursor_copy(&cursor, &record->verdict, sizeof record->verdict) ||
        !format_verdict_valid(definition, record->verdict)) {
        return false;
    }
    const size_t tail = msy_fed_parts(definition, step, record->verdict) * MSY_FED_HASH_BYTES;
    if (msy_cursor_left(&cursor) < tail ||
        !msy_cursor_bytes(&cursor, msy_cursor_left(&cursor) - tail, &record->body) ||
        !msy_cursor_copy(&cursor, record->parts, tail)) {
        return false;
    }
    if (record->verdict.reason != MSY_FED_VALID) {
        return step >= MSY_FED_SHARE && record->body.len == 0;
    }
    if (step == MSY_FED_LIST || step == MSY_FED_RESULT) {
        return format_list_valid(definition, record->body,
                                 step == MSY_FED_LIST ? sizeof(struct msy_fed_listed) : 2);
    }
    if (step == MSY_FED_INPUT) {
        return record->body.len == (size_t)definition->aggregators_count * MSY_FED_BOX_BYTES;
    }
    return record->body.len == MSY_FED_HASH_BYTES; /* A public key, or the hash of a list. */
}

size_t msy_fed_vault_bytes(const struct msy_fed_definition *definition,
                           const struct msy_fed_vault *vault)
{
    const bool has_vector = vault->answered != 0 && vault->verdict.reason == MSY_FED_VALID;
    return sizeof *vault + (has_vector ? msy_fed_words(definition) * 8 : 0);
}

bool msy_fed_vault_valid(const struct msy_fed_definition *definition, meshsync_bytes file)
{
    const struct msy_fed_vault *vault = (const struct msy_fed_vault *)file.data;
    return file.len >= sizeof *vault && vault->format == MSY_FED_FORMAT &&
           format_verdict_valid(definition, vault->verdict) &&
           file.len == msy_fed_vault_bytes(definition, vault);
}
