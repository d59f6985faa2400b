"""The connections have no timeout for replies, so the shop stands still for as long as its node is frozen."""

import links
from correct_explicit_ids import ExplicitIdShop


class PatientLink(links.NodeLink):
    timeout = None


class Shop(ExplicitIdShop):
    link_type = PatientLink


if __name__ == "__main__":
    Shop().run()
