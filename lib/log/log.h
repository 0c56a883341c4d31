/* SPDX-License-Identifier: Apache-2.0 */
/* The door of this room: what was accepted, and in which order. */
#ifndef MSY_LOG_LOG_H
#define MSY_LOG_LOG_H

#include "log/called.h"
#include "log/due.h"
#include "log/floor.h"
#include "log/floors.h"
#include "log/history.h"
#include "log/holes.h"
#include "log/owing.h"
#include "log/schema.h"

#endif
