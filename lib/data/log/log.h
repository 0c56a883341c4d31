/* SPDX-License-Identifier: Apache-2.0 */
/* Module header of the log, which stores the accepted changes in the order of their acceptance. */
#ifndef MSY_LOG_LOG_H
#define MSY_LOG_LOG_H

#include "log/compact_collections.h"
#include "log/compact_progress.h"
#include "log/compact_stubs.h"
#include "log/compact_sweep.h"
#include "log/excluded.h"
#include "log/history.h"
#include "log/history_gap.h"
#include "log/partial.h"
#include "log/pins.h"
#include "log/schema.h"
#include "log/space_copy.h"
#include "log/staging.h"
#include "log/store_version.h"
#include "log/tag_archive.h"
#include "log/tag_hints.h"
#include "log/text_mark.h"
#include "log/ttl_queue.h"
#include "log/unreconciled.h"

#endif
