"""How many entries a consumer takes ahead of its handlers."""

ENTRIES_MAX = 10_000
# The window doubles if the handlers finish it faster than the first time, and halves if they need longer than the second.
GROW_SECONDS = 0.025
SHRINK_SECONDS = 0.1


class Window:
    """Grows while the handlers are fast, so that many entries share the commits of their delivery and their settlement."""

    def __init__(self, concurrency: int, max_entries: int | None, call_entries: int = 1) -> None:
        self._concurrency, self.is_fixed = concurrency, max_entries is not None
        self.size = self.base = min(2 * call_entries * concurrency, ENTRIES_MAX) if max_entries is None else max_entries
        self._largest = self.base if self.is_fixed else min(max(256, 8 * self.base), ENTRIES_MAX)
        # The entries whose handlers have ended since the last decision, and their share of the consumer's time.
        self._entries, self._seconds = 0, 0.0

    def record(self, handler_seconds: float, entries: int = 1) -> None:
        """Takes the time for which one handler has had its place, and the number of its entries."""
        self._entries += entries
        self._seconds += handler_seconds / self._concurrency
        if self._seconds > SHRINK_SECONDS:
            self._decide(self.size // 2)
        elif self.size <= self._entries:
            self._decide(2 * self.size if self._seconds < GROW_SECONDS else self.size)

    def reset(self) -> None:
        self._decide(self.base)

    def _decide(self, size: int) -> None:
        self.size = min(max(self.base, size), self._largest)
        self._entries, self._seconds = 0, 0.0
