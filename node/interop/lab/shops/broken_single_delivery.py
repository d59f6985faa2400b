"""The policy allows one delivery "against duplicates", so a kill or an outage makes valid orders dead letters."""

import dataclasses

from correct_library import POLICY, run

if __name__ == "__main__":
    run(dataclasses.replace(POLICY, max_deliveries=1, dead_letter_stream="{orders}:dead"))
