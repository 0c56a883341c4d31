/* SPDX-License-Identifier: Apache-2.0 */
/* Fails a connector whose half of the engine is not linked. */
#include "connect/connector.h"

__attribute__((weak)) void source_run(struct connector *connector)
{
    (void)connector_fail(connector, "this build has no sources");
}

__attribute__((weak)) void sink_run(struct connector *connector)
{
    (void)connector_fail(connector, "this build has no sinks");
}
