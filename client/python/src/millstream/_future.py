"""The future that a blocking producer returns for each entry."""

import os
from concurrent.futures import Future
from typing import Any

from ._errors import OutcomeUnknownError
from ._types import EntryId


class EntryFuture(Future[EntryId]):
    """A running future, which cannot be cancelled. Only the process that has queued the entry completes it.

    The lock and the lists of a Future cost more than the entry itself, and most programs never wait for a single entry. So this
    one gets them when they are first used. One atomic `setdefault` decides whether that or the id has come first.
    """

    # The id, if it has arrived before the first use.
    _early_id: EntryId | None = None

    def __init__(self, process_id: int) -> None:
        self._process_id = process_id

    def __getattr__(self, name: str) -> Any:
        whole: Future[EntryId] = Future()
        whole.set_running_or_notify_cancel()
        if (early_id := vars(self).setdefault("_early_id", None)) is not None:
            whole.set_result(early_id)
        for attribute, value in vars(whole).items():
            vars(self).setdefault(attribute, value)
        return object.__getattribute__(self, name)

    def set_result(self, result: EntryId) -> None:
        if vars(self).setdefault("_early_id", result) is not result:
            super().set_result(result)

    def done(self) -> bool:
        return self._early_id is not None or super().done()

    def result(self, timeout: float | None = None) -> EntryId:
        if self._early_id is not None:
            return self._early_id
        self._check_process()
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        if self._early_id is not None:
            return None
        self._check_process()
        return super().exception(timeout)

    def _check_process(self) -> None:
        if self._process_id != os.getpid() and not self.done():
            raise OutcomeUnknownError("the entry was sent before a fork, and only the parent gets its result")
