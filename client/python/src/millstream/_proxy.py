"""The HTTP proxy that grpcio takes from the environment."""

import ipaddress
import os
from contextlib import suppress


def _host(address: str) -> str:
    return address.rpartition(":")[0].strip("[]").lower()


def _is_in(host: str, network: str) -> bool:
    with suppress(ValueError):
        return ipaddress.ip_address(host) in ipaddress.ip_network(network, strict=False)
    return False


def _first_variable(*names: str) -> str:
    return next((os.environ[name] for name in names if name in os.environ), "")


def is_loopback(address: str) -> bool:
    """Tells whether `host:port` is on this machine, which a proxy would take for its own."""
    host = _host(address)
    is_localhost = host.removesuffix(".").rpartition(".")[2] == "localhost"
    return is_localhost or any(_is_in(host, network) for network in ("127.0.0.0/8", "::1", "::ffff:127.0.0.0/104"))


def proxy_for(address: str) -> str | None:
    """Returns the proxy for `host:port`, without its user and password. grpcio does not tell, so this follows its rules."""
    scheme, _, rest = _first_variable("grpc_proxy", "https_proxy", "http_proxy").partition("://")
    if scheme != "http" or is_loopback(address):
        return None
    host = _host(address)
    exceptions = filter(None, map(str.strip, _first_variable("no_grpc_proxy", "no_proxy").lower().split(",")))
    if any(host.endswith(exception) or _is_in(host, exception) for exception in exceptions):
        return None
    return f"http://{rest.rpartition('@')[2].rstrip('/')}"
