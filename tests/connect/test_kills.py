# SPDX-License-Identifier: Apache-2.0
"""Programs, schedules, webhooks and PostgreSQL lose nothing when the node, a driver or the server
is killed. The tests of the brokers run the same suite on their own servers."""

import adapters
import kill_suite
from harness import Place, concurrently, main


def case(adapter):
    def run(checks):
        with Place("kills") as place:
            kill_suite.run(checks, adapter(place))
    run.__name__ = adapter.driver
    return run


main(lambda checks: concurrently(checks, map(case, (
    adapters.Programs, adapters.Schedule, adapters.Webhook, adapters.PostgresTables))))
