/* SPDX-License-Identifier: Apache-2.0 */
/* The relay's side of relay/partial.h. */
#ifndef MSY_RELAY_SERVE_PARTIAL_H
#define MSY_RELAY_SERVE_PARTIAL_H

#include "relay/serve.h"

meshsync_status msy_relay_serve_uploads(struct msy_relay_call *call);
meshsync_status msy_relay_serve_part(struct msy_relay_call *call);

#endif
