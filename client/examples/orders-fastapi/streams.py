"""The names of the streams that the service and the worker share."""

ORDERS = "shop:orders"
INVOICES = "shop:invoices"
DEAD_LETTERS = "shop:dead"
