/* SPDX-License-Identifier: Apache-2.0 */
/* Replays a journal of arbitrary records, in either half, from an arbitrary checkpoint. Replay must
 * deliver only valid rows and reach the required record, or else report corruption. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fuzz/kit.h"
#include "store/journal.h"

enum { HEAD_BYTES = 36 };

static uint64_t take_offset(struct kit_input *input)
{
    const uint64_t place = kit_u8(input);
    return place % 8 * MSY_JOURNAL_BLOCK_BYTES + (place >= 248 ? MSY_JOURNAL_HALF_BYTES : 0);
}

static void write_record(int fd, struct kit_input *input)
{
    uint8_t record[HEAD_BYTES + UINT8_MAX] = "mjn1";
    const uint64_t at = take_offset(input);
    record[15] = kit_u8(input); /* Salt, base and number. */
    record[19] = kit_u8(input);
    record[31] = kit_u8(input);
    const meshsync_bytes rows = kit_take(input, kit_u8(input));
    if (rows.len > 0) {
        memcpy(record + HEAD_BYTES, rows.data, rows.len);
    }
    msy_put_be32(record + 32, (uint32_t)(HEAD_BYTES + rows.len));
    msy_put_be32(record + 4, msy_crc32c(0, record + 8, HEAD_BYTES - 8 + rows.len));
    const uint8_t damaged = kit_u8(input);
    record[damaged] ^= kit_u8(input);
    kit_must(pwrite(fd, record, HEAD_BYTES + rows.len, (off_t)at) > 0);
}

static meshsync_status check_row(void *user, const struct msy_memtable_row *row)
{
    uint32_t *sum = user;
    kit_must(row->table < MSY_TABLE_COUNT && row->key.len > 0 &&
             row->key.len + row->value.len < UINT8_MAX);
    *sum =
        msy_crc32c(msy_crc32c(*sum, row->key.data, row->key.len), row->value.data, row->value.len);
    return MESHSYNC_OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, data + size};
    struct msy_journal_checkpoint checkpoint;
    struct msy_journal_position end;
    struct msy_journal journal;
    struct msy_alloc alloc;
    const char *under = getenv("TMPDIR");
    char path[512];
    uint32_t sum = 0;
    (void)snprintf(path, sizeof path, "%s/msy-journal-XXXXXX", under != NULL ? under : "/tmp");
    const int fd = mkostemp(path, O_CLOEXEC);
    checkpoint.from.next = take_offset(&input);
    checkpoint.from.salt = kit_u8(&input);
    checkpoint.from.base = (uint64_t)kit_u8(&input) << 32;
    checkpoint.from.count = kit_u8(&input);
    checkpoint.required = kit_u8(&input);
    while (input.at < input.end) {
        write_record(fd, &input);
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_journal_init(&journal, &alloc, AT_FDCWD);
    journal.name = path;
    const meshsync_status status =
        msy_journal_read(&journal, &checkpoint, check_row, &sum, &end, NULL);
    kit_must(status == MESHSYNC_E_STORE_CORRUPT ||
             (status == MESHSYNC_OK && end.count >= checkpoint.required &&
              end.base == checkpoint.from.base));
    uint64_t corrected = 0, usable = 0, last = 0;
    end = checkpoint.from;
    if (msy_journal_correct(&journal, &end, checkpoint.required, &corrected, NULL) == MESHSYNC_OK &&
        msy_journal_survey(&journal, &end, &usable, &last, NULL) == MESHSYNC_OK) {
        kit_must(usable <= last &&
                 msy_journal_follow(&journal, usable, check_row, &sum, &end, NULL) == MESHSYNC_OK);
    }
    msy_journal_fini(&journal);
    kit_must(unlink(path) == 0 && close(fd) == 0 && alloc.bytes_used == 0);
    return 0;
}
