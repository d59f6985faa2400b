"""Sets up and starts the applications that begin after the upgrade."""

from dataclasses import dataclass

from applications import Applications
from ledger import ERASED_ACCOUNT, QUOTA_BYTES
from servers import eventually
from sites import Sites


@dataclass
class Features:
    sites: Sites
    applications: Applications

    def start(self) -> None:
        cli = self.sites.cli
        cli("key-field", "accounts", "account")
        cli("key-field", "prices", "product")
        cli("compact", "prices", "--keep=1", "--tombstone=deleted=yes", "--tombstone-lifetime=5s")
        cli("schedule", "repeat", "ticks", "interval", "period-ms=1000", "--every=1s")
        cli("schedule", "repeat", "ticks", "cron", "period-ms=5000", "--cron=*/5 * * * * *")
        cli("quota", "set", "team:", f"--max-bytes={QUOTA_BYTES}")
        self.applications.start_producer("accounts", ERASED_ACCOUNT)
        self.applications.start_producer("codes")
        self.applications.start_producer("prices")
        self.applications.start_producer("webhooks")
        self.applications.start_producer("team", **self.applications.add_user("team", "~team:*"))

    def erase(self) -> None:
        """docs/guide/erasure.md"""
        eventually("the account is closed", lambda: self.applications.ledger().facts["closed"])
        self.sites.cli("erase", "accounts", ERASED_ACCOUNT, "--yes")
        self.applications.record("erased", ERASED_ACCOUNT)
        self.sites.cli("deletions", "finalize", "--wait=3m")
