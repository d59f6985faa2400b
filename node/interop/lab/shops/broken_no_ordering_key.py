"""Concurrent workers have no ordering key, so a customer's later orders overtake one that is delayed or retried."""

from correct_lua_workers import LuaShop


class Shop(LuaShop):
    policy = ("LEASE", 2000)


if __name__ == "__main__":
    Shop().run()
