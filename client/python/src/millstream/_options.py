"""How a client connects to a cluster."""

import codecs
import ipaddress
import os
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from ._convert import check_seconds
from ._errors import InvalidArgumentError, invalid

DEFAULT_PORT = 7420
DEFAULT_TIMEOUT = 10.0
_ADDRESS = re.compile(r"(?:http://)?([A-Za-z0-9._-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\])(?::([0-9]{1,5}))?")


class PasswordFromFile(str):
    """A password that knows its file. The path thus stays in a copy of the options, unless that gets another password."""

    path: str

    @staticmethod
    def read(path: str) -> "PasswordFromFile":
        """Raises InvalidArgumentError."""
        password = PasswordFromFile(read_text("MILLSTREAM_PASSWORD_FILE", path).rstrip("\r\n"))
        if "\n" in password or "\r" in password:
            raise invalid("MILLSTREAM_PASSWORD_FILE", "the file has more than one line")
        if "\0" in password:
            raise invalid("MILLSTREAM_PASSWORD_FILE", "contains a zero byte: save the file as UTF-8")
        if password != password.rstrip():
            raise invalid("MILLSTREAM_PASSWORD_FILE", "the password has trailing spaces or tabs: remove them from the file")
        password.path = os.path.abspath(path)
        return password

    def renewed(self) -> "PasswordFromFile":
        """Returns the present password, or this one if the file is empty, invalid, or a pipe, which can be read only once."""
        if os.path.isfile(self.path):
            with suppress(InvalidArgumentError):
                return self.read(self.path) or self
        return self


@dataclass(frozen=True, kw_only=True)
class Tls:
    """Paths of PEM files. Without `ca`, gRPC's default roots are trusted. `cert` and `key` identify the client."""

    ca: str | os.PathLike[str] | None = None
    cert: str | os.PathLike[str] | None = None
    key: str | os.PathLike[str] | None = None

    def __post_init__(self) -> None:
        if (self.cert is None) != (self.key is None):
            raise invalid("tls", "cert and key must be given together")


@dataclass(frozen=True, kw_only=True)
class Options:
    """The settings of a client. Raises InvalidArgumentError for an invalid one."""

    endpoints: str | Sequence[str] = f"127.0.0.1:{DEFAULT_PORT}"
    """Nodes as `host[:port]`, in a list or separated by commas. Name all of them: the client discovers no others."""
    user: str | None = None
    password: str | None = field(default=None, repr=False)
    """Without `tls`, it is sent only to this machine, unless all endpoints are written as `http://host[:port]`."""
    tls: Tls | None = None
    timeout: float = DEFAULT_TIMEOUT
    """The time limit of a call with all its retries, in seconds. It should exceed the duration of a failover.

    With the default, a call continues while a large message is on its way over a slow link. Any other limit is kept exactly.
    """
    tracing: bool = False
    """Makes spans with OpenTelemetry's global tracer provider, and continues the trace of each entry in its handler."""

    def __post_init__(self) -> None:
        addresses = self.addresses()
        check_seconds("timeout", self.timeout)
        if (self.user is None) != (self.password is None):
            raise invalid("user", "user and password must be given together")
        if self.user is not None and ":" in self.user:
            raise invalid("user", "must not contain a colon")
        if not all(self._may_send_to(address) for address in addresses):
            problem = "the password would be sent without encryption: use TLS, or name all endpoints as http://HOST"
            raise invalid("endpoints", problem)

    @staticmethod
    def from_env(*, tracing: bool = False) -> "Options":
        """Reads the variables of the command line: MILLSTREAM_ENDPOINTS, _USER, _PASSWORD, _PASSWORD_FILE and _TLS_*."""

        def variable(name: str) -> str | None:
            return os.environ.get(f"MILLSTREAM_{name}") or None

        user, password = variable("USER"), variable("PASSWORD")
        if user and (path := variable("PASSWORD_FILE")):
            password = PasswordFromFile.read(path)
        tls = Tls(ca=variable("TLS_CA"), cert=variable("TLS_CERT"), key=variable("TLS_KEY"))
        return Options(
            endpoints=variable("ENDPOINTS") or Options.endpoints,
            user=user,
            password=password if user else None,
            tls=None if tls == Tls() else tls,
            tracing=tracing,
        )

    def addresses(self) -> list[str]:
        """Returns the endpoints as `host:port`."""
        endpoints = self._listed()
        if not isinstance(endpoints, Sequence) or not endpoints:
            raise invalid("endpoints", "at least one is needed, in a string or a list")
        addresses = []
        for number, endpoint in enumerate(endpoints, 1):
            match = _ADDRESS.fullmatch(endpoint.strip()) if isinstance(endpoint, str) else None
            if not match or not 0 < int(match[2] or DEFAULT_PORT) < 65536:
                # The text is not repeated, because a URL can contain a password.
                raise invalid("endpoints", f"number {number} {_problem_of(endpoint)}")
            addresses.append(f"{match[1]}:{match[2] or DEFAULT_PORT}")
        return list(dict.fromkeys(addresses))

    def _listed(self) -> Sequence[str]:
        return self.endpoints.split(",") if isinstance(self.endpoints, str) else self.endpoints

    def _may_send_to(self, address: str) -> bool:
        """False if the password would leave this machine in clear text for `host:port`, and the endpoints do not allow that."""
        if self.password is None or self.tls is not None or _is_local(address):
            return True
        return all(endpoint.strip().startswith("http://") for endpoint in self._listed())


def _problem_of(endpoint: object) -> str:
    match str(endpoint).strip().lower().partition("://"):
        case ("redis" | "rediss" | "valkey" | "valkeys", "://", _):
            return f"is a URL for Redis clients: write host:port with the node's gRPC port, by default {DEFAULT_PORT}"
        case ("https", "://", _):
            return "is a URL: write host:port, and set Options(tls=Tls(ca=...))"
        case (_, "://", _):
            return f"is a URL: write only host:port with the node's gRPC port, by default {DEFAULT_PORT}"
    return "is not host or host:port"


def _is_local(address: str) -> bool:
    host = address.rpartition(":")[0]
    with suppress(ValueError):
        return ipaddress.ip_address(host.strip("[]")).is_loopback
    return host == "localhost"


def read_text(setting: str, path: str | os.PathLike[str], errors: str = "strict") -> str:
    """Reads a file in UTF-8, or in UTF-16 with a byte-order mark. `errors` is that of `bytes.decode`."""
    try:
        content = Path(path).read_bytes()
        is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        return content.decode("utf-16" if is_utf16 else "utf-8-sig", errors)
    except UnicodeDecodeError as error:
        # That error contains the content, which may be secret.
        raise invalid(setting, f"not valid {error.encoding.upper()}: save the file as UTF-8") from None
    except (OSError, TypeError, ValueError) as error:
        raise invalid(setting, str(error)) from error
